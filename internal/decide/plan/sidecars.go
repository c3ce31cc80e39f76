package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// A sidecar's instances follow its owner's: each is placed with its owner, and stops once the owner is
// gone, so that a draining owner can finish its requests.
//
// Two instances of a sidecar cannot share a network namespace, because they listen on the same ports. An
// outdated sidecar is therefore replaced together with its owner if that causes no downtime, and
// otherwise stop-first, under the running owner.

// sidecarOwners maps each service that has sidecars to those sidecars.
func (r *round) sidecarOwners() map[string][]state.Service {
	if generation := r.Cluster.Generation(); r.owners == nil || r.ownersGeneration != generation {
		r.owners = map[string][]state.Service{}
		r.ownersGeneration = generation
		for _, s := range r.Cluster.Services() {
			if owner := s.SidecarOf(); owner != "" {
				r.owners[owner] = r.Cluster.For(owner).Spec.Sidecars(owner)
			}
		}
	}
	return r.owners
}

func (r *round) sidecarsOf(owner string) []state.Service { return r.sidecarOwners()[owner] }

// retireOrphanedSidecars drains the sidecars whose owner is gone, or is leaving before they have started.
func (r *round) retireOrphanedSidecars() {
	for i := range owned(r.Cluster, r.Cluster.Instances) {
		if i.Owner == "" || !i.Active() {
			continue
		}
		if owner, exists := r.Cluster.Instances.Get(i.Owner); !exists || (!owner.Active() && i.Phase == state.Assigned) {
			r.do(state.Drain{ID: i.ID, Why: "the instance whose network it shares has stopped"}, "sidecar")
		}
	}
}

// hasStatefulSidecar reports whether a service has a sidecar that cannot run twice.
func (r *round) hasStatefulSidecar(s state.Service) bool {
	return slices.ContainsFunc(r.sidecarsOf(s.Name), func(sidecar state.Service) bool { return sidecar.Stateful })
}

// statefulSidecarStarts reports whether a stateful sidecar of an instance is down or may still be starting.
// The sidecar may be what responds to the instance's health check, and would be stopped with the instance.
func (r *round) statefulSidecarStarts(owner state.Instance) bool {
	for _, s := range r.sidecarsOf(owner.Service) {
		if !s.Stateful {
			continue
		}
		i, _ := r.Cluster.SidecarIn(owner, s.Name)
		if i.Phase != state.Ready {
			return true
		}
		// Without a health check, a sidecar is ready as soon as it runs.
		if until := i.PhaseAt.Add(s.StartTimeout()); r.Now.Before(until) {
			r.wake(until)
			return true
		}
	}
	return false
}

// outlastsOwner reports whether an instance of a stopped or removed sidecar must wait for its owner to leave.
func outlastsOwner(c state.Cluster, i state.Instance) bool {
	owner, exists := c.Instances.Get(i.Owner)
	if !exists || c.OnLostHost(owner) || owner.Phase == state.Failed {
		return false
	}
	s, defined := c.Spec.Services[owner.Service]
	if !defined || stopped(c, s.Name) != "" {
		return true
	}
	// The owner's old definition still uses a removed sidecar. A successor may be waiting for its data, though.
	_, remains := c.Spec.Services[i.Service]
	return !remains && owner.Revision != s.Hash && !c.HoldsData(i)
}

// sidecarHome returns the host with the storage of a service's sidecars, or "".
func (r *round) sidecarHome(s state.Service) (home string) {
	for _, sidecar := range r.sidecarsOf(s.Name) {
		home = cmp.Or(home, r.Cluster.HostFor(sidecar))
	}
	return home
}

// withSidecars returns a service that also reserves the memory of its sidecars.
func (r *round) withSidecars(s state.Service) state.Service {
	for _, sidecar := range r.sidecarsOf(s.Name) {
		s.Container.Resources.MemoryReservation = s.Container.Resources.Memory() + sidecar.Container.Resources.Memory()
	}
	return s
}

// followSidecars marks the instances of an owner that must be replaced because of their sidecars.
func (r *round) followSidecars(s state.Service) {
	sidecars := r.sidecarsOf(s.Name)
	if len(sidecars) == 0 || s.HasHome() || hasAdopted(r.Cluster, s.Name) {
		return
	}
	home := r.sidecarHome(s)
	steady := true
	var marked []string
	for owner := range r.Cluster.Replicas(s.Name) {
		steady = steady && owner.Phase == state.Ready
		if home != "" && home != owner.Host && !s.Global && r.Cluster.HostFor(s) == "" {
			r.moving[owner.ID] = "the storage of its sidecar is on " + home
		} else if why := r.outdatedSidecar(owner, sidecars); why != "" && !s.Update.StopFirst {
			r.moving[owner.ID] = why
			marked = append(marked, owner.ID)
		}
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	changing := func(sidecar state.Service) bool { return inFlux(r.Cluster, sidecar) }
	if len(marked) == 0 || !steady || r.count(s).active > scale.Desired || slices.ContainsFunc(sidecars, changing) {
		return
	}
	if host, _ := r.choose(s); host == "" {
		// No host has room for another owner, and none is about to.
		for _, id := range marked {
			delete(r.moving, id)
		}
	}
}

// outdatedSidecar returns why a ready instance should be replaced along with a sidecar, or "". That
// requires an owner that waits for the sidecar, or all old pairs could leave before a new sidecar works.
func (r *round) outdatedSidecar(owner state.Instance, sidecars []state.Service) string {
	for _, s := range sidecars {
		i, _ := r.Cluster.SidecarIn(owner, s.Name)
		if owner.Phase != state.Ready || i.Phase != state.Ready || s.Update.StopFirst || !r.Cluster.Spec.OwnerAwaits(s) {
			continue
		}
		if why := r.unwanted(s, i); why != "" {
			return fmt.Sprintf("its sidecar %s is being replaced (%s)", i.Name, why)
		}
	}
	return ""
}

// inFlux reports whether an instance of a service is starting or stopping on a host that is not lost.
func inFlux(c state.Cluster, s state.Service) bool {
	for i := range c.Replicas(s.Name) {
		if i.Phase != state.Ready && !c.OnLostHost(i) {
			return true
		}
	}
	return false
}

// retireSidecars drains the unwanted instances of a sidecar that will not leave with their owners.
func (r *round) retireSidecars(s state.Service) {
	definition := r.Cluster.Spec.Services[s.SidecarOf()]
	allowed := r.parallelism(s)
	for owner := range r.Cluster.Of(definition.Name) {
		if i, _ := r.Cluster.SidecarIn(owner, s.Name); owner.Phase == state.Ready && i.Phase != state.Ready {
			allowed--
		}
	}
	for i := range r.Cluster.Replicas(s.Name) {
		why := r.unwanted(s, i)
		if why == "" || !i.Active() || r.mustFinishStarting(i) {
			continue
		}
		owner, _ := r.Cluster.Instances.Get(i.Owner)
		if settled(i) && owner.Service == definition.Name && owner.Phase != state.Starting {
			leaving := !owner.Active() || (owner.Role == state.RoleServing && r.unwanted(definition, owner) != "")
			if why := r.Pending[definition.Name]; leaving && why != "" {
				r.pend(s.Name, why)
			}
			if leaving || allowed <= 0 || r.inUpdateDelay(s) {
				continue
			}
			if !r.fitsWithout(s, i.Host, []state.Instance{i}) && i.Revision != s.Hash && !r.rollbackStopsRegardless(s, i) {
				r.Pending[s.Name] = i.Name + " keeps running, because its replacement would not fit on " + i.Host
				continue
			}
			allowed--
		}
		r.do(state.Drain{ID: i.ID, Why: why}, "outdated")
	}
}

// placeSidecars gives each active instance of a sidecar's owner an instance of the sidecar.
func (r *round) placeSidecars(s state.Service) {
	afterOwner := slices.ContainsFunc(s.DependsOn, func(d state.Dependency) bool { return d.Service == s.SidecarOf() })
	for owner := range r.Cluster.Of(s.SidecarOf()) {
		if _, taken := r.Cluster.SidecarIn(owner, s.Name); taken || !owner.Active() {
			continue
		}
		why := cmp.Or(adoptionUndecided(r.Cluster, s), r.backoff(s), awaitsPorts(r.Cluster, s, owner))
		if r.count(s).active == 0 {
			why = cmp.Or(why, awaitsStart(r.Cluster, s))
		}
		if afterOwner && owner.Phase != state.Ready {
			why = cmp.Or(why, "waiting for "+owner.Name+", which is not ready")
		}
		if why == "" {
			why = r.placeSidecar(s, owner)
		}
		if why != "" {
			r.Pending[s.Name] = why
		}
	}
	if scale, _ := r.Cluster.Scales.Get(s.Name); r.count(s).active < scale.Desired {
		r.Pending[s.Name] = cmp.Or(r.Pending[s.Name], "waiting for an instance of "+s.SidecarOf()+" to share its network")
	}
}

// awaitsPorts returns why a sidecar that a release adds cannot join an instance yet, or "". The owner's old
// definition, or a sidecar that was renamed or removed, may listen on the same ports.
func awaitsPorts(c state.Cluster, s state.Service, owner state.Instance) string {
	ro := c.Rollout
	good, retained := c.Releases.Get(state.ReleaseKey(ro.Good))
	added := retained && good.Spec.Services[s.Name].SidecarOf() != owner.Service
	if !ro.Of(s.Name) || (!added && !ro.Back) {
		return ""
	}
	if added && owner.Revision != c.Spec.Services[owner.Service].Hash {
		return "waiting for " + owner.Name + " to be replaced"
	}
	for i := range owned(c, c.Instances) {
		if i.Owner == owner.ID && c.Spec.Services[i.Service].SidecarOf() != owner.Service {
			return "waiting for " + i.Name + " to leave the network of " + owner.Name
		}
	}
	return ""
}

// placeSidecar places one instance, or returns why it cannot.
func (r *round) placeSidecar(s state.Service, owner state.Instance) (why string) {
	if lack := r.free[owner.Host].lacks(s, cmp.Or(r.Cluster.HostFor(s), owner.Host)); lack != "" {
		return fmt.Sprintf("%s runs on %s, which %s", owner.Name, owner.Host, lack)
	}
	if r.reclaimInstance(owner.Host, s) {
		return r.Pending[s.Name]
	}
	cmd := state.Place{
		Service: s.Name, Slot: freeSlot(r.Cluster, s), Host: owner.Host, Owner: owner.Name, Revision: s.Hash,
		Fallback: s.Hash != r.Cluster.Spec.Services[s.Name].Hash, Why: "it shares the network of " + owner.Name,
	}
	if !r.do(cmd, cmd.Why) {
		return waitingForPredecessor
	}
	r.free[owner.Host].take(s.Name, s)
	return ""
}

// reserveForSidecars sets aside the memory for the sidecars that active instances lack, until
// releaseSidecarMemory is called. Unlike other instances, a sidecar can go to only one host.
func (r *round) reserveForSidecars() {
	r.releaseSidecarMemory()
	for name, sidecars := range r.sidecarOwners() {
		if !r.Cluster.Owns(name) {
			continue
		}
		for _, s := range sidecars {
			_, memory := Need(s)
			for owner := range r.Cluster.Of(name) {
				if _, placed := r.Cluster.SidecarIn(owner, s.Name); !placed && owner.Active() && stopped(r.Cluster, s.Name) == "" {
					r.free[owner.Host].Memory -= memory
					r.sidecarMemory[owner.Host] += memory
				}
			}
		}
	}
}

func (r *round) releaseSidecarMemory() {
	for host, memory := range r.sidecarMemory {
		r.free[host].Memory += memory
	}
	clear(r.sidecarMemory)
}
