package state

// Reinstate returns an instance in reserve to service. It is rejected unless the instance's definition
// is active again or the release is paused.
type Reinstate struct {
	ID  string `json:"id"`
	Why string `json:"why"`
}

func (cmd Reinstate) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case !i.Reserve:
		return refuse("%s is %s and not in reserve", i.Name, i.Phase)
	case ch.OnLostHost(i):
		return refuse("host %s is lost", i.Host)
	case i.Revision != ch.Spec.Services[i.Service].Hash && !ch.Rollout.Paused:
		return refuse("%s has a newer definition", i.Service)
	}
	i.Reinstated = true
	ch.enter(i, Ready, cmd.Why)
	ready := instanceEvent(EventInstanceReady, i)
	ready.Reason = cmd.Why
	ch.event(ready)
	return nil
}

// holdInReserve takes a ready instance out of service, but postpones its drain.
func (ch *change) holdInReserve(i Instance, why string) {
	ch.enter(i, Draining, why)
	i, _ = ch.Instances.Get(i.ID)
	i.Reserve = true
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.event(instanceEvent(EventInstanceReserved, i))
}
