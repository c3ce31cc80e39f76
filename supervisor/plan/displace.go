package plan

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/supervisor/state"
)

// The main project has the first claim on memory. As a last resort, after previews, parked instances, its
// own outdated instances and the host pool, it displaces stateless instances of permanent side projects.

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
		r.do(state.Drain{ID: v.ID, Why: "the main project needs its memory"}, s.Name+" needs its memory")
	}
	room := r.free[d.host]
	room.take(s.Name, s)
	for _, i := range predecessors {
		if i.Host == d.host {
			room.Memory += memoryOf(r.Cluster, i)
		}
	}
	r.reclaiming[s.Name]++
	r.Pending[s.Name] = "waiting for instances on " + d.host + " to stop, because side projects have its memory"
	return true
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
	if c.Scope() != "" || c.Projects.Len() == 0 || poolCouldTake(c, s) || r.claimFor(s).host != "" {
		return best
	}
	for _, host := range r.candidateHosts(s) {
		gone := slices.DeleteFunc(c.OnHost(host), func(i state.Instance) bool {
			leaving := (i.Phase == state.Draining || i.Phase == state.Failed) && !i.Parking
			replaced := slices.ContainsFunc(predecessors, func(p state.Instance) bool { return p.ID == i.ID })
			// The memory of previews is available already.
			return !leaving && !replaced || c.InPreview(i.Service)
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
	for n := len(victims) - 1; n >= 0; n-- {
		if without := slices.Delete(slices.Clone(victims), n, n+1); suffice(without) {
			victims = without
		}
	}
	return victims
}

// displaceable returns the instances on a host that the main project may displace, least valuable first.
// A service's last instance is the most valuable. Jobs and instances with data are never displaced.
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
