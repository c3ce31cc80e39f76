package state

import (
	"reflect"
	"time"
)

// ResizeInstance moves a running instance to a newer definition that differs
// only in limits, which its host changes in place. Was is the instance's
// previous revision.
type ResizeInstance struct {
	ID       string `json:"id"`
	Was      string `json:"was"`
	Revision string `json:"revision"`
}

// InstanceResized records that an instance has the limits of its definition or,
// if Problem is set, that they cannot be changed in place.
type InstanceResized struct {
	ID       string `json:"id"`
	Revision string `json:"revision"`
	Problem  string `json:"problem,omitempty"`
}

// OnlyLimits reports whether two definitions of a service differ only in limits
// that Docker can change on a running container. Docker can change a limit but
// not remove one.
func OnlyLimits(was, now Service) bool {
	was, now = was.unbound(), now.unbound()
	a := was.Container.Resources
	b := now.Container.Resources
	was.Container.Resources, now.Container.Resources = Resources{}, Resources{}
	kept := func(was, now float64) bool { return was == 0 || now != 0 }
	cpuKept := kept(a.CPULimit, b.CPULimit) && kept(a.CPUReservation, b.CPUReservation)
	memoryKept := kept(float64(a.MemoryLimit), float64(b.MemoryLimit)) && kept(float64(a.MemoryReservation), float64(b.MemoryReservation))
	limitsKept := cpuKept && memoryKept && kept(float64(a.PidsLimit), float64(b.PidsLimit))
	reachedAlike := published(was) == published(now) && was.IsInternal() == now.IsInternal() && was.HasStandby() == now.HasStandby()
	return limitsKept && reachedAlike && reflect.DeepEqual(was.Container, now.Container)
}

// published returns the container port that the load balancer uses, or 0 if
// there is none.
func published(s Service) int {
	if s.Ingress == nil {
		return 0
	}
	return s.Ingress.Port
}

// Definition looks up a service definition by its hash in the active spec and
// the retained releases.
func (c Cluster) Definition(service, revision string) (Service, bool) {
	c = c.For(service)
	if s, ok := c.Spec.Services[service]; ok && s.Hash == revision {
		return s, true
	}
	for r := range c.Releases.Values() {
		if s, ok := r.Spec.Services[service]; ok && s.Hash == revision {
			return s, true
		}
	}
	return Service{}, false
}

func (cmd ResizeInstance) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Ready || i.Revision != cmd.Was:
		return refuse("%s is %s or has another definition", i.Name, i.Phase)
	case ch.Spec.Services[i.Service].Hash != cmd.Revision:
		return refuse("%s has a newer definition", i.Service)
	}
	i.Revision = cmd.Revision
	i.Resizing = true
	i.ResizeError = ""
	ch.Instances = ch.Instances.Put(i.ID, i)
	return nil
}

func (cmd InstanceResized) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case !i.Resizing || i.Revision != cmd.Revision:
		return refuse("the limits of %s are not being changed to those of %s", i.Name, cmd.Revision)
	}
	i.Resizing = false
	i.ResizedAt = ch.now
	if cmd.Problem != "" {
		i.ResizedAt = time.Time{}
		i.ResizeError = cmd.Problem
	}
	ch.Instances = ch.Instances.Put(i.ID, i)
	e := instanceEvent(EventInstanceResized, i)
	e.Reason = cmd.Problem
	ch.event(e)
	return nil
}
