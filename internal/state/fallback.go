package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Fallback returns the definition that replaces a service's missing instances while the
// open release may not start its own: that of the last good revision. A stateful service
// gets the definition that last ran on its data, because an older one may not read it.
//
// It returns false if there is no such definition, or if the release has changed the
// service's kind or its data has moved, so that the earlier definition no longer fits the state.
func (c Cluster) Fallback(service string) (Service, bool) {
	c = c.For(service)
	now, defined := c.Spec.Services[service]
	good, retained := c.Releases.Get(ReleaseKey(c.Rollout.Good))
	if !defined || c.Rollout.Revision == 0 || !retained || good.Spec.Project != c.Spec.Project {
		return Service{}, false
	}
	old, existed := good.Spec.Services[service]
	ran, recorded := c.Rollout.Ran[service]
	switch {
	case c.Rollout.Back && old.Hash == now.Hash:
		// The rollback is about to start the good definition on the data anyway.
	case recorded && (now.ownsStorage() || old.ownsStorage()):
		old, existed = c.OwnDefinition(Instance{Service: service, Revision: ran})
	}
	switch {
	case !existed:
		return Service{}, false
	case old.Hash == now.Hash:
		return now, true
	case !c.Supports(stateformat.Stages):
		return Service{}, false
	}
	old = c.WithStorage(Spec{Project: c.Spec.Project, Services: map[string]Service{service: old}}).Services[service]
	sameKind := old.Global == now.Global && old.Once() == now.Once() && old.Scheduled() == now.Scheduled() &&
		old.HasStandby() == now.HasStandby() && old.SidecarOf() == now.SidecarOf()
	// Without a record, the new definition may have run before all hosts supported the format.
	if !sameKind {
		return Service{}, false
	}
	mayBeUpgraded := old.ownsStorage() && !recorded
	if mayBeUpgraded || (old.HasHome() && !keepsData(old, now) && !c.leftStorageDuringRelease(old)) {
		return Service{}, false
	}
	// The old instances must not overlap either, if the release has asked for that.
	old.Update.StopFirst = old.Update.StopFirst || now.Update.StopFirst
	return old, true
}

// leftStorageDuringRelease reports whether the open release will take storage away from an earlier definition,
// but has replaced no instance yet. The earlier definition then has the same data as an instance that had kept running.
func (c Cluster) leftStorageDuringRelease(old Service) bool {
	home, _ := c.Homes.Get(old.Name)
	p, _ := c.Progress.Get(old.Name)
	isWaiting := p.Stage != "" && p.Stage.Before(StageReplacement)
	for i := range c.Replicas(old.Name) {
		isWaiting = isWaiting && i.Revision == old.Hash
	}
	return isWaiting && len(c.storageLeftBy(old, home.Host)) > 0 && c.Supports(stateformat.Throughput)
}

// storageLeftBy returns the storage on a host that an earlier definition mounts, and that the open release has replaced.
func (c Cluster) storageLeftBy(old Service, host string) []Storage {
	good, _ := c.Releases.Get(ReleaseKey(c.Rollout.Good))
	return slices.DeleteFunc(c.storageOf(old.Name), func(s Storage) bool {
		isLeft := !s.Current() && s.Replaced.After(good.At) && c.Rollout.Of(old.Name)
		return !isLeft || s.Host != host || !s.mountedIn(old.Container)
	})
}

// keepsData reports whether now writes to all storage that old writes to.
func keepsData(old, now Service) bool {
	for _, m := range old.Container.Mounts {
		if m.ReadOnly || m.Source == "" {
			continue
		}
		same := func(other Mount) bool { return sameSource(m, other) && m.Subpath == other.Subpath && !other.ReadOnly }
		if !slices.ContainsFunc(now.Container.Mounts, same) {
			return false
		}
	}
	return now.HasHome()
}

// ownsStorage reports whether an instance is the only one that writes to its storage, so that
// it may upgrade the data. That includes the instance of a global service on each host.
func (s Service) ownsStorage() bool {
	writes := func(m Mount) bool { return !m.ReadOnly && m.Source != "" }
	aloneOnHost := s.Global && s.Update.StopFirst
	return s.Stateful || (aloneOnHost && slices.ContainsFunc(s.Container.Mounts, writes))
}

// rememberRan records that a definition has its service's data during the open release.
func (ch *change) rememberRan(s Service) {
	if ch.Rollout.Revision == 0 || !s.ownsStorage() || !ch.Supports(stateformat.Stages) {
		return
	}
	ran := map[string]string{}
	maps.Copy(ran, ch.Rollout.Ran)
	ran[s.Name] = s.Hash
	ch.Rollout.Ran = ran
}

// Startable returns the definition from which an assigned instance is started. It returns
// false if the instance's definition is neither the active one nor the fallback.
func (c Cluster) Startable(i Instance) (Service, bool) {
	if s, ok := c.ServiceOf(i); ok && s.Hash == i.Revision {
		return s, true
	}
	// A job that runs with releases has no old instances to stand in for.
	s, ok := c.Fallback(i.Service)
	mayStandIn := i.Role == RoleServing || i.Role == RoleStandby || s.Scheduled()
	return s, ok && s.Hash == i.Revision && mayStandIn
}
