package state

import (
	"cmp"
	"slices"
	"strings"
)

// A sidecar is a service with network_mode: service:NAME, and NAME is its owner. Each instance of the
// owner has one instance of the sidecar in its network namespace.

// SidecarOf returns the owner of a sidecar, or "" if the service has its own network namespace.
func (s Service) SidecarOf() string {
	if len(s.Container.Networks) == 1 {
		if owner, ok := strings.CutPrefix(s.Container.Networks[0].Network, "service:"); ok {
			return owner
		}
	}
	return ""
}

// Sidecars returns the sidecars of a service, sorted by name.
func (s Spec) Sidecars(owner string) (sidecars []Service) {
	for _, service := range s.Services {
		if service.SidecarOf() == owner {
			sidecars = append(sidecars, service)
		}
	}
	slices.SortFunc(sidecars, func(a, b Service) int { return cmp.Compare(a.Name, b.Name) })
	return sidecars
}

// OwnerAwaits reports whether an instance of a sidecar's owner is ready only once its sidecar is.
// A broken exporter must not keep a database down, and a sidecar may itself wait for its owner.
func (s Spec) OwnerAwaits(sidecar Service) bool {
	owner := s.Services[sidecar.SidecarOf()]
	if owner.Stateful || sidecar.Stateful {
		return false
	}
	needed := []string{sidecar.Name}
	for n := 0; n < len(needed); n++ {
		for _, d := range s.Services[needed[n]].DependsOn {
			if d.Service == owner.Name || s.Services[d.Service].SidecarOf() != "" {
				return false
			}
			if !slices.Contains(needed, d.Service) {
				needed = append(needed, d.Service)
			}
		}
	}
	return true
}

// SidecarIn returns the instance of a sidecar that belongs to the given instance of its owner.
func (c Cluster) SidecarIn(owner Instance, sidecar string) (Instance, bool) {
	for i := range c.Of(sidecar) {
		if i.Owner == owner.ID {
			return i, true
		}
	}
	return Instance{}, false
}

// AwaitedSidecar returns a sidecar that must become ready before an instance does, or "".
func (c Cluster) AwaitedSidecar(owner Instance) string {
	c = c.For(owner.Service)
	for _, s := range c.Spec.Sidecars(owner.Service) {
		scale, _ := c.Scales.Get(s.Name)
		if scale.Stopped() || owner.IsAdopted() || !c.Spec.OwnerAwaits(s) {
			continue
		}
		// A sidecar that an unfinished release adds must not prevent the repair of its owner.
		_, existed := c.Fallback(s.Name)
		old, repairable := c.Fallback(owner.Service)
		if c.Rollout.Of(s.Name) && !existed && repairable && old.Hash == owner.Revision {
			continue
		}
		if i, _ := c.SidecarIn(owner, s.Name); i.Phase != Ready {
			return s.Name
		}
	}
	return ""
}

// canaryLacksSidecar reports whether a canary of a service would run without one of its sidecars in next.
// A canary gets the active revision's sidecars, and a stateful sidecar cannot run twice.
func (c Cluster) canaryLacksSidecar(next Spec, owner string) bool {
	return slices.ContainsFunc(next.Sidecars(owner), func(s Service) bool {
		active := c.Spec.Services[s.Name]
		return active.SidecarOf() != owner || active.Stateful
	})
}

// ownerFor returns the ID of the instance that a placement joins, or "" if the service is no sidecar.
func (ch *change) ownerFor(s Service, cmd Place) (id string, err error) {
	if s.SidecarOf() == "" {
		return "", nil
	}
	for owner := range ch.Of(s.SidecarOf()) {
		if owner.Name != cmd.Owner || owner.Host != cmd.Host || !owner.Active() {
			continue
		}
		if other, taken := ch.SidecarIn(owner, s.Name); taken {
			return "", refuse("%s still exists (%s)", other.Name, other.Phase)
		}
		return owner.ID, nil
	}
	return "", refuse("%s has no instance %q on %s", s.SidecarOf(), cmd.Owner, cmd.Host)
}

// followOwners keeps the desired counts of sidecars equal to their owners' after cmd has been applied.
func (ch *change) followOwners(cmd Command) {
	switch cmd.(type) {
	case Place, Observe, Drain, Gone, Note:
		// These are frequent, and change no count.
		return
	}
	for name, s := range ch.Services() {
		if s.SidecarOf() == "" {
			continue
		}
		owner, _ := ch.Scales.Get(s.SidecarOf())
		if scale, known := ch.Scales.Get(name); known && (scale.Desired != owner.Wanted() || scale.Hold != nil) {
			scale.Desired = owner.Wanted()
			scale.Hold = nil
			ch.Scales = ch.Scales.Put(name, scale)
		}
	}
}
