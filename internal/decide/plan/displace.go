package plan

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// The main project has the first claim on memory. As a last resort (see remedies), it displaces
// stateless instances of permanent side projects.

// displacement is a way to free memory for an instance of the main project.
type displacement struct {
	host string
	// victims is empty if enough instances are leaving already.
	victims []victim
}

// victim is an instance that can be displaced.
type victim struct {
	state.Instance
	// remaining is the number of instances that its service has left afterward.
	remaining int
}

// outages returns the number of services that the displacement leaves without an instance.
func (d displacement) outages() (n int) {
	for _, v := range d.victims {
		if v.remaining == 0 {
			n++
		}
	}
	return n
}

// displace reports whether an instance that fits nowhere gets the memory of permanent side projects. If so,
// it drains their instances and sets the memory aside for the rest of the round. The instance may also
// have the memory of the predecessors, which are stopped first.
func (r *round) displace(s state.Service, predecessors ...state.Instance) bool {
	d := r.chooseDisplacement(s, predecessors)
	if d.host == "" {
		return false
	}
	for _, v := range d.victims {
		// A project token may read the reason, so it names no service of the main project.
		r.do(urgentDrain(v.Instance, "the main project needs its memory"), s.Name+" needs its memory")
	}
	room := r.free[d.host]
	room.take(s.Name, s)
	for _, i := range predecessors {
		if i.Host == d.host {
			room.Memory += r.withSidecars(definitionOf(r.Cluster, i)).Container.Resources.Memory()
		}
	}
	r.reclaiming[s.Name]++
	r.Pending[s.Name] = "waiting for instances on " + d.host + " to stop, because side projects have its memory"
	return true
}

// Fit returns the result of [Short], and the services of permanent side projects that would lose an instance
// to a spec: to its first new instances, to larger replacements of instances that are stopped first, and to
// added replicas.
func Fit(c state.Cluster, next state.Spec) (short map[string]string, displaced []string) {
	if c.Projects.Len() == 0 {
		return Short(c, next), nil
	}
	r, short := firstPlacements(c, next, true)
	for _, name := range sortedNames(next.Services) {
		if s := r.withSidecars(next.Services[name]); !s.Once() && s.SidecarOf() == "" {
			r.tryLargerReplacements(s)
			r.tryAddedReplicas(s)
		}
	}
	for _, step := range r.Steps {
		if drain, ok := step.Command.(state.Drain); ok {
			i, _ := c.Instances.Get(drain.ID)
			displaced = append(displaced, i.Service)
		}
	}
	slices.Sort(displaced)
	return short, slices.Compact(displaced)
}

// tryLargerReplacements displaces for the instances of a service that are stopped before they are replaced.
func (r *round) tryLargerReplacements(s state.Service) {
	if !s.Stateful && !s.Update.StopFirst && !r.hasStatefulSidecar(s) {
		return
	}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && i.Revision != s.Hash && !r.fitsWithout(s, i.Host, []state.Instance{i}) {
			r.displace(s, i)
		}
	}
}

// tryAddedReplicas finds memory for the instances that a service lacks.
func (r *round) tryAddedReplicas(s state.Service) {
	missing := s.Replicas
	if scale, known := r.Cluster.Scales.Get(s.Name); known {
		missing = scale.Wanted()
	}
	for _, room := range r.free {
		missing -= room.Instances[s.Name]
	}
	for ; missing > 0 && !s.Global; missing-- {
		if host, _ := r.chooseHost(s, ""); host != "" {
			r.free[host].take(s.Name, s)
		} else if !r.displace(s) {
			return
		}
	}
}

// surgeCanWait reports whether a service has all the instances that it needs, and one of them is still
// starting. Once that instance is ready, the update may be able to make room for the next one.
func (r *round) surgeCanWait(s state.Service) bool {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	n := r.count(s)
	coming := n.active + r.reclaiming[s.Name]
	return coming >= scale.Wanted() && coming > n.ready
}

// chooseDisplacement returns the least harmful displacement, or the zero value if none is needed or helps.
func (r *round) chooseDisplacement(s state.Service, predecessors []state.Instance) (best displacement) {
	c := r.Cluster
	if c.Scope() != "" || c.Projects.Len() == 0 || r.awaitsPool(s) {
		return best
	}
	hosts := r.candidateHosts(s)
	if s.Global && len(predecessors) > 0 {
		hosts = []string{predecessors[0].Host}
	}
	if group := c.Spec.StorageGroupOf(s.Name); len(group) > 1 && r.requiredHost(s) == "" {
		s.Placement.Constraints = c.Spec.PlacementOf(group).Constraints
	}
	for _, host := range hosts {
		gone := slices.DeleteFunc(c.OnHost(host), func(i state.Instance) bool {
			// A sidecar is drained only after its owner is gone.
			_, hasOwner := c.Instances.Get(i.Owner)
			leaving := isLeaving(i) || (i.Owner != "" && !hasOwner)
			replaced := slices.ContainsFunc(predecessors, func(p state.Instance) bool { return p.ID == i.ID })
			// The memory of previews is available already.
			return (!leaving && !replaced) || c.InPreview(i.Service)
		})
		if r.fitsWithout(s, host, gone) {
			if slices.ContainsFunc(gone, func(i state.Instance) bool { return !c.Owns(i.Service) }) {
				return displacement{host: host}
			}
			return displacement{}
		}
		d := displacement{host, r.victimsOn(host, s, gone)}
		better := cmp.Or(cmp.Compare(d.outages(), best.outages()), cmp.Compare(len(d.victims), len(best.victims))) < 0
		if len(d.victims) > 0 && (best.host == "" || better) {
			best = d
		}
	}
	return best
}

// awaitsPool reports whether the host pool is expected to provide the memory for an instance of a service.
func (r *round) awaitsPool(s state.Service) bool {
	c := r.Cluster.Main()
	failing := r.Now.Before(c.Pool.Retry) || c.Pool.ProviderError != "" || poolOverBudget(c, r.Now)
	return !failing && (poolCouldTake(r.Cluster, s) || r.claimFor(s).host != "")
}

// victimsOn returns the instances that must leave a host, in addition to gone, before it can take an
// instance of a service. It returns nil if that would not be enough.
func (r *round) victimsOn(host string, s state.Service, gone []state.Instance) []victim {
	suffice := func(victims []victim) bool {
		all := slices.Clone(gone)
		for _, v := range victims {
			all = append(all, v.Instance)
		}
		return r.fitsWithout(s, host, all)
	}
	victims := r.displaceable(host)
	if !suffice(victims) {
		return nil
	}
	// Spare the most valuable instances first.
	for n := range slices.Backward(victims) {
		if without := slices.Delete(slices.Clone(victims), n, n+1); suffice(without) {
			victims = without
		}
	}
	return victims
}

// displaceable returns the instances on a host that the main project may displace, least valuable first.
// A service's last instance is the most valuable. Jobs and stateful instances are never displaced.
func (r *round) displaceable(host string) (victims []victim) {
	c := r.Cluster
	candidates := slices.DeleteFunc(c.OnHost(host), func(i state.Instance) bool {
		permanent := priorityOf(c, c.ProjectOf(i.Service)) == priorityPermanent
		serving := i.Active() && i.Role == state.RoleServing && i.Owner == ""
		return !permanent || !serving || c.HoldsData(i) || r.hasStatefulSidecar(serviceOf(c, i.Service))
	})
	slices.SortStableFunc(candidates, func(a, b state.Instance) int {
		return cmpBool(a.Phase != state.Ready, b.Phase != state.Ready)
	})
	taken := map[string]int{}
	for _, i := range candidates {
		taken[i.Service]++
		v := victim{i, -taken[i.Service]}
		for other := range c.Replicas(i.Service) {
			if other.Active() {
				v.remaining++
			}
		}
		victims = append(victims, v)
	}
	slices.SortStableFunc(victims, func(a, b victim) int { return cmp.Compare(b.remaining, a.remaining) })
	return victims
}
