package plan

import (
	"cmp"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

// settledFor is how long all of a service's instances must have been unchanged
// before one is moved.
const settledFor = 5 * time.Second

// spread moves an instance if its host has at least two more instances of the
// service than another eligible host. A new or returned host thereby takes its
// part, so that losing one host does not take the service down. Instances move
// one at a time, and only while nothing else is changing. An instance with a job is not moved.
func (r *round) spread(s state.Service, want int) {
	if s.HasHome() || s.Global || r.Cluster.Hosts.Len() < 2 || hasAdopted(r.Cluster, s.Name) || r.follows(s) != "" {
		return
	}
	serving, starting, active, settled := r.distribution(s)
	if !settled {
		return
	}
	most := nextToMove(r.draft, s, serving)
	if most.ID == "" || r.Work[most.ID].Jobs > 0 {
		return
	}
	to := ""
	switch {
	case active == want && len(starting) == 0:
		if to, _ = r.choose(s); r.tooBusyToSpread(s, to, serving) {
			return
		}
		if to != "" && len(serving) > 1 && r.free[to].evicts(r.withSidecars(s).Container.Resources.Memory()) {
			// Only a second host is worth an eviction.
			return
		}
	case active == want+1 && len(starting) == 1:
		// Its replacement is already starting.
		to = starting[0].Host
	}
	alone := serving[most.Host] == 1
	if to == "" || (r.free[most.Host].anchors(&s, alone) && (alone || r.free[to].inPool())) {
		return
	}
	secondZone := want > 1 && serving[to] == 0 && !s.Update.StopFirst && r.separates(s, to, serving)
	if serving[to]+2 <= serving[most.Host] || secondZone {
		r.moving[most.ID] = fmt.Sprintf("its host %s has %d of %s and %s has %d", most.Host, serving[most.Host], s.Name, to, serving[to])
		r.rebalancing[most.ID] = r.moving[most.ID]
	}
}

// distribution returns a service's ready instances by host, its starting instances, and the number of both.
// settled is false, and the other results are empty, if an instance is unwanted, became ready recently
// or is about to be used again.
func (r *round) distribution(s state.Service) (serving map[string]int, starting []state.Instance, active int, settled bool) {
	serving = map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		switch {
		case i.Active() && r.unwanted(s, i) != "", i.Phase == state.Ready && r.Now.Sub(i.PhaseAt) < settledFor, r.Cluster.MayReuse(i):
			return nil, nil, 0, false
		case i.Phase == state.Ready:
			serving[i.Host]++
			active++
		case i.Active():
			starting = append(starting, i)
			active++
		}
	}
	return serving, starting, active, true
}

// nextToMove returns a serving instance on the host with the most instances of a service: the one with
// the fewest jobs, and then the youngest. It returns the zero Instance if there is none.
func nextToMove(d *draft, s state.Service, serving map[string]int) state.Instance {
	var best state.Instance
	for i := range d.Cluster.Replicas(s.Name) {
		order := cmp.Or(
			cmp.Compare(serving[best.Host], serving[i.Host]),
			cmp.Compare(d.Work[i.ID].Jobs, d.Work[best.ID].Jobs),
			cmp.Compare(i.Host, best.Host),
			best.PlacedAt.Compare(i.PlacedAt),
		)
		if i.Phase == state.Ready && (best.ID == "" || order < 0) {
			best = i
		}
	}
	return best
}

// recycleEvery is the minimum time between replacements of a service's leaking
// instances, unless the next instance would not last that long.
const recycleEvery = 10 * time.Minute

// lastMinutes is the remaining time at which a fast leak is near its limit, whatever its usage.
const lastMinutes = 5 * time.Minute

// recycle replaces a leaking instance that is close to its memory limit before
// the kernel kills it. Instances are replaced one at a time, as in a restart.
// Stateful services are skipped.
func (r *round) recycle(s state.Service, want int) {
	if s.Stateful || s.HasHome() || hasAdopted(r.Cluster, s.Name) {
		return
	}
	leaks := map[string]capacity.Leak{}
	for _, l := range r.Memory[s.Name].Leaks {
		if l.Use >= capacity.NearLimit || l.Left() <= lastMinutes {
			leaks[l.ID] = l
		}
	}
	var worst capacity.Leak
	var newest time.Time
	active := 0
	allReady := true
	for i := range r.Cluster.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		active++
		allReady = allReady && i.Phase == state.Ready
		if i.PlacedAt.After(newest) {
			newest = i.PlacedAt
		}
		l := leaks[i.ID]
		worse := l.Use > worst.Use || (l.Use == worst.Use && l.ID < worst.ID)
		if i.Phase == state.Ready && worse {
			worst = l
		}
	}
	if worst.ID == "" {
		return
	}
	due := r.Now.Sub(newest) >= recycleEvery || (allReady && worst.Left() <= recycleEvery)
	// If there are more instances than desired, the replacement already exists
	// or is starting.
	if active > want || (active == want && due) {
		r.moving[worst.ID] = fmt.Sprintf("it appears to leak memory and is at %.0f%% of its limit", 100*worst.Use)
	}
}
