package state

import (
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// ReportExit records that an instance has exited with code 0 after a useful run, as a worker does
// after its maximum number of jobs. The instance is replaced without a delay, and counts against
// neither its service nor a release.
type ReportExit struct {
	ID string `json:"id"`
	// Uptime is how long the container had run.
	Uptime time.Duration `json:"uptime_ns"`
}

func (cmd ReportExit) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Ready || (i.Role != RoleServing && i.Role != RoleCanary):
		return refuse("%s is not serving", i.Name)
	}
	// An instance that is older than the last failure does not prove that a new instance can start.
	if f, failing := ch.Failures.Get(i.Service); failing && i.Role == RoleServing && i.PhaseAt.After(f.Last) {
		ch.Failures = ch.Failures.Delete(i.Service)
		if len(f.TakenSlots) > 0 || f.Unstartable != "" {
			ch.Failures = ch.Failures.Put(i.Service, FailureStreak{Service: i.Service, TakenSlots: f.TakenSlots, Unstartable: f.Unstartable})
		}
	}
	if p, updating := ch.Progress.Get(i.Service); updating {
		p.Recycles = true
		ch.Progress = ch.Progress.Put(i.Service, p)
	}
	i.Exited = true
	ch.enter(i, Draining, "it exited with code 0")
	e := instanceEvent(EventInstanceExited, i)
	e.Role = i.Role
	e.Duration = cmd.Uptime
	ch.event(e)
	return nil
}

// recyclingServices returns the set of services that have a clean exit among the retained events.
func recyclingServices(c Cluster) map[string]bool {
	services := map[string]bool{}
	if !c.Supports(stateformat.Work) {
		return services
	}
	for e := range c.Events.Values() {
		if e.Kind == EventInstanceExited {
			services[e.Service] = true
		}
	}
	return services
}
