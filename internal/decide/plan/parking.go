package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// mayPark reports whether an instance removed by a scale-in should be parked.
// Adopted containers are never parked, so that they can be returned unchanged.
// Neither is an instance with a job, which needs the stop signal and its grace period to finish.
func (r *round) mayPark(s state.Service, i state.Instance) bool {
	// A parked instance keeps its connections.
	if s.Parking == nil || r.held(s) || r.connectionBound(s.Name).Exhausted {
		return false
	}
	wantsParked := s.Parking.For > 0 || comingParked(r.Cluster, s) < s.Parking.Spares
	idle := i.Phase == state.Ready && r.Work[i.ID].Jobs == 0
	healthy := i.Unhealthy == "" && i.Avoided == ""
	parkable := !s.Stateful && idle && !i.IsAdopted() && healthy
	return wantsParked && parkable && r.unwanted(s, i) == ""
}

// unpark resumes one parked instance and reports whether there was an eligible
// one. It prefers the most recently parked, whose caches are warmest.
func (r *round) unpark(s state.Service) bool {
	kept := slices.DeleteFunc(keptParked(r.Cluster, s), func(i state.Instance) bool {
		return i.Phase != state.Parked || r.uselessParked(s, i) != "" || !r.free.hasEngine(i.Host)
	})
	elsewhere := r.free.anyFull() && !r.crowded(s)
	slices.SortFunc(kept, func(a, b state.Instance) int {
		return cmp.Or(
			cmpBool(a.Served, b.Served),
			cmp.Compare(r.free[a.Host].pressure(s.Name, 1), r.free[b.Host].pressure(s.Name, 1)),
			cmp.Compare(r.free.instances(a.Host, s.Name), r.free.instances(b.Host, s.Name)),
			b.PhaseAt.Compare(a.PhaseAt), cmp.Compare(a.ID, b.ID),
		)
	})
	for _, i := range kept {
		if most := s.Placement.MaxPerHost; most > 0 && r.free.instances(i.Host, s.Name) >= most {
			continue
		}
		if elsewhere && r.free.isFull(i.Host) {
			// A new instance on a host with free CPU helps more.
			continue
		}
		if r.do(state.Unpark{ID: i.ID, Revision: s.Hash, Why: s.Name + " needs one more"}, "it is parked and can serve immediately") {
			r.free.unparked(i, s)
			return true
		}
	}
	return false
}

// keptParked returns a service's instances that are parked or are starting as
// spares.
func keptParked(c state.Cluster, s state.Service) []state.Instance {
	spares := slices.Collect(c.InRole(s.Name, state.RoleSpare))
	return slices.DeleteFunc(spares, func(i state.Instance) bool { return !i.Active() && i.Phase != state.Parked })
}

// comingParked counts the kept instances plus those draining to be parked.
func comingParked(c state.Cluster, s state.Service) int {
	n := len(keptParked(c, s))
	for i := range c.Replicas(s.Name) {
		if i.Parking && i.Phase == state.Draining {
			n++
		}
	}
	return n
}

// uselessParked returns the reason a parked instance can never serve again, or
// "" if it can.
func (r *round) uselessParked(s state.Service, i state.Instance) string {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	h, known := r.Cluster.Hosts.Get(i.Host)
	k, against := s.Placement.Against(h)
	switch {
	case s.Parking == nil || s.Stateful:
		return s.Name + " has parking turned off"
	case scale.Wanted() == 0 && !sleepsAlone(r.Cluster, s.Name):
		return s.Name + " is stopped or scaled to zero"
	case i.Revision != s.Hash:
		return definitionChanged
	case scale.Restart != nil && i.PlacedAt.Before(scale.Restart.Began):
		return s.Name + " was restarted"
	case r.follows(s) != "" && r.follows(s) != i.Host:
		return "its storage is on " + r.follows(s)
	case !known || (h.Draining && r.follows(s) == ""):
		return "its host " + i.Host + " is being drained"
	case against:
		return "its host " + h.Name + " does not meet " + k.String()
	case h.IsLost():
		return "its host " + h.Name + " is lost"
	case onFormerAddress(h, i):
		return "its host " + h.Name + " has a new address"
	case onlyLocal(r.Cluster, h, i):
		return "other hosts cannot reach it at " + i.Address
	}
	return ""
}

// tidyParked removes unusable and expired parked instances, and starts missing
// spares.
func (r *round) tidyParked(s state.Service) {
	var kept []state.Instance
	for _, i := range keptParked(r.Cluster, s) {
		if why := r.uselessParked(s, i); why != "" {
			r.do(state.Drain{ID: i.ID, Why: why}, "parked instance is unusable")
			continue
		}
		kept = append(kept, i)
	}
	if s.Parking == nil {
		return
	}
	// Serving and parked instances together never exceed max.
	scale, _ := r.Cluster.Scales.Get(s.Name)
	room := max(0, maxInstancesOf(s, scale)-max(scale.Wanted(), r.count(s).active))
	spares := min(s.Parking.Spares, room)
	slices.SortFunc(kept, func(a, b state.Instance) int {
		return cmp.Or(cmpBool(a.Served, b.Served), b.PhaseAt.Compare(a.PhaseAt), cmp.Compare(a.ID, b.ID))
	})
	for n, i := range kept {
		until := i.PhaseAt.Add(s.Parking.For)
		switch {
		case n < spares:
		case n >= room:
			why := fmt.Sprintf("%s has reached its maximum of %d", s.Name, maxInstancesOf(s, scale))
			r.do(state.Drain{ID: i.ID, Why: why}, "exceeds the maximum")
		case !r.Now.Before(until):
			r.do(state.Drain{ID: i.ID, Why: fmt.Sprintf("it was parked for %s", s.Parking.For)}, "parking time expired")
		default:
			r.wake(until)
		}
	}
	if missing := spares - comingParked(r.Cluster, s); missing > 0 && r.steadyForSpares(s, scale) {
		r.startSpares(s, missing)
	}
}

// maxInstancesOf returns the maximum number of instances that a service can have.
func maxInstancesOf(s state.Service, scale state.Scale) int {
	if s.Autoscale == nil {
		return scale.Wanted()
	}
	return s.Autoscale.Max
}

// steadyForSpares reports whether all the instances that a service needs are
// serving. Starting a spare earlier would take CPU from instances that clients
// are waiting for, and could add failures to a release.
func (r *round) steadyForSpares(s state.Service, scale state.Scale) bool {
	n := r.count(s)
	f, _ := r.Cluster.Failures.Get(s.Name)
	if r.Now.Before(f.Retry) {
		r.wake(f.Retry)
		return false
	}
	enoughReady := scale.Wanted() > 0 && n.ready >= scale.Wanted()
	allSettled := n.active == n.ready && n.outdated == 0
	return enoughReady && allSettled && !r.Cluster.Updating(s.Name) && !r.Cluster.Canary.Of(s.Name) && adoptionUndecided(r.Cluster, s) == ""
}

// startSpares places n spares, capacity permitting.
func (r *round) startSpares(s state.Service, n int) {
	for range n {
		host, why := r.choose(s)
		if host == "" || r.free[host].evicts(r.withSidecars(s).Container.Resources.Memory()) {
			return
		}
		cmd := state.Place{Service: s.Name, Slot: freeSlot(r.Cluster, s), Host: host, Revision: s.Hash, Why: why, Spare: true}
		if !r.do(cmd, "a spare is missing") {
			return
		}
		r.free[host].take(s.Name, s)
	}
}

// evictParked removes parked instances if only their memory prevents placing an instance.
func (r *round) evictParked(s state.Service) bool {
	hosts := r.candidateHosts(s)
	if s.Global {
		hosts = r.shortOfMemory(s)
	}
	host := r.evictParkedOn(s, hosts...)
	if host != "" {
		r.Pending[s.Name] = "parked instances on " + host + " are being removed to free memory"
	}
	return host != ""
}

// evictParkedOn is evictParked on one of the given hosts. It returns that host, or "" if none would help.
func (r *round) evictParkedOn(s state.Service, hosts ...string) (host string) {
	_, need := Need(s)
	best := ""
	least := 0
	for _, name := range hosts {
		held := r.free[name].available(s.Project) + leavingMemory(r.Cluster, name)
		n := 0
		for parked := parkedOn(r.Cluster, name); n < len(parked) && held < need; n++ {
			held += memoryOf(r.Cluster, parked[n])
		}
		roomy := *r.free[name]
		roomy.Memory = need
		roomy.shares = shares{}
		fewest := best == "" || n < least
		if held >= need && roomy.lacks(s, r.requiredHost(s)) == "" && fewest {
			best = name
			least = n
		}
	}
	for _, i := range parkedOn(r.Cluster, best)[:least] {
		needs := s.Name
		if !r.Cluster.Owns(i.Service) {
			needs = "another project"
		}
		r.do(state.Drain{ID: i.ID, Why: needs + " needs its memory"}, "parked instances go first")
	}
	return best
}

// parkedOn returns the parked instances that the current project may remove from a host, least valuable first.
func parkedOn(c state.Cluster, host string) []state.Instance {
	on := slices.DeleteFunc(c.OnHost(host), func(i state.Instance) bool {
		return i.Phase != state.Parked || !mayDisplace(c, i)
	})
	slices.SortFunc(on, func(a, b state.Instance) int { return cmp.Or(a.PhaseAt.Compare(b.PhaseAt), cmp.Compare(a.ID, b.ID)) })
	return on
}

// leavingMemory returns the memory of a host's parked instances that are being
// removed.
func leavingMemory(c state.Cluster, host string) (memory int64) {
	for _, i := range c.OnHost(host) {
		if i.Role == state.RoleSpare && !i.Active() && i.Phase != state.Parked && mayDisplace(c, i) {
			memory += memoryOf(c, i)
		}
	}
	return memory
}

func memoryOf(c state.Cluster, i state.Instance) int64 {
	return definitionOf(c, i).Container.Resources.Memory()
}

// instances returns the number of a service's instances on a host, excluding
// parked ones.
func (rooms Rooms) instances(host, service string) int {
	if r, ok := rooms[host]; ok {
		return r.Instances[service]
	}
	return 0
}

// unparked reserves what a resumed instance needs in addition to the memory
// that it kept.
func (rooms Rooms) unparked(i state.Instance, s state.Service) {
	if r, ok := rooms[i.Host]; ok {
		cpus, _ := Need(s)
		r.CPUs -= cpus
		r.load += r.cores[s.Name]
		r.Instances[s.Name]++
	}
}

// withoutParked returns the cluster without reserves and the parked instances that the view's project may remove.
func withoutParked(c state.Cluster) state.Cluster {
	for i := range c.Instances.Values() {
		if i.Reserve || (i.Phase == state.Parked && mayDisplace(c, i)) {
			c.Instances = c.Instances.Delete(i.ID)
		}
	}
	return c
}

// parkedOf counts a service's parked instances that could resume immediately.
func parkedOf(c state.Cluster, s state.Service) (n int) {
	for i := range c.InRole(s.Name, state.RoleSpare) {
		if i.Phase == state.Parked && i.Revision == s.Hash {
			n++
		}
	}
	return n
}
