package plan

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

// move is an instance that is being replaced to take load off its host.
type move struct {
	id, why string
	until   time.Time
}

// balance records the CPU load in the round's rooms, and moves instances off hosts that are above
// PoolAddAbove or whose memory is claimed. Each service moves one instance at a time.
// A move continues even if the load falls meanwhile.
func (r *round) balance() {
	in := r.pool
	k := r.NextPoolHistory.claim
	if room, claimed := r.free[k.host]; claimed {
		room.claim = k
	}
	rooms := r.settledRooms()
	moves := map[string]move{}
	for service, m := range r.NextPoolHistory.moves {
		if i, _ := r.Cluster.Instances.Get(m.id); i.Phase == state.Ready && rooms[i.Host] != nil && r.Now.Before(m.until) {
			moves[service] = m
			rooms[i.Host].Instances[service]--
			rooms[i.Host].Memory += r.withSidecars(definitionOf(r.Cluster, i)).Container.Resources.Memory()
		}
	}
	p := newPacking(rooms, in.workloads, in.Demand)
	for name, room := range p.rooms {
		free := r.free[name]
		free.load = room.load
		free.cores = room.cores
		// A move must not wait for other instances to leave.
		room.Memory = free.available("")
		room.NoEngine = free.NoEngine
	}
	idle := func(w *workload) bool { return moves[w.Name].id == "" && r.atRest(w.Service) }
	start := func(w *workload, host, why string) {
		id := nextToMove(r.draft, w.Service, map[string]int{host: 1}).ID
		moves[w.Name] = move{id, why, r.Now.Add(w.StartTimeout() + progressDeadline)}
	}
	if room, claimed := rooms[k.host]; claimed && room.Memory < k.memory {
		for _, w := range p.heaviest {
			inTheWay := w.Name != k.service && room.Instances[w.Name] > 0
			if inTheWay && idle(w) && r.canLeave(serviceOf(r.Cluster, w.Name), k.host) {
				start(w, k.host, k.service+" needs its memory on "+k.host)
				break
			}
		}
	}
	if w, from, _ := p.nextMove(poolsize.LimitToAdd(), idle); w != nil {
		start(w, from.Host.Name, fmt.Sprintf("its host %s needs %.0f%% of its CPU", from.Host.Name, 100*from.utilization(0)))
		r.NextPoolHistory.relieved = r.Now
	} else {
		r.evictForMove(p, idle)
	}
	for _, m := range moves {
		r.moving[m.id] = m.why
		if i, _ := r.Cluster.Instances.Get(m.id); i.Host != k.host {
			r.rebalancing[m.id] = m.why
		}
	}
	r.NextPoolHistory.moves = moves
}

// evictForMove removes the parked instances whose memory prevents a move. The pool adds no machine for that memory.
func (r *round) evictForMove(p packing, allowed func(*workload) bool) {
	parked := false
	for i := range r.Cluster.Instances.Values() {
		if room, known := p.rooms[i.Host]; known && i.Role == state.RoleSpare && !i.Active() && mayDisplace(r.Cluster, i) {
			room.Memory = room.Memory + memoryOf(r.Cluster, i)
			parked = true
		}
	}
	if !parked {
		return
	}
	if w, _, to := p.nextMove(poolsize.LimitToAdd(), allowed); w != nil {
		defer r.enter(w.Project)()
		r.evictParkedOn(w.Service, to.Host.Name)
	}
}

// tooBusyToSpread reports whether balance might soon undo a move to a host. A service that depends on one
// host or zone takes that risk, unless balance has moved an instance recently.
func (r *round) tooBusyToSpread(s state.Service, host string, serving map[string]int) bool {
	room := r.free[host]
	if room.pressure(s.Name, 1) == 0 {
		return false
	}
	needed := serving[host] == 0 && r.separates(s, host, serving)
	return !needed || !room.bears(s.Name) || r.Now.Sub(r.NextPoolHistory.relieved) < PoolPeakWindow
}

// separates reports whether a service's instances elsewhere are all on one other host or in one other zone.
// It is false without a host pool, because placements then spread instances regardless of the load.
func (r *round) separates(s state.Service, host string, perHost map[string]int) bool {
	if r.pool == nil {
		return false
	}
	zone := func(name string) string {
		if h, _ := r.Cluster.Hosts.Get(name); len(s.Placement.Spread) > 0 {
			return h.Labels[s.Placement.Spread[0]]
		}
		return ""
	}
	hosts := 0
	zones := map[string]bool{}
	for name := range perHost {
		if name != host {
			hosts, zones[zone(name)] = hosts+1, true
		}
	}
	return hosts == 1 || (len(zones) == 1 && !zones[zone(host)])
}

// atRest reports whether all instances of a service have been serving for settledFor, and none is due for
// replacement or has failed recently.
func (r *round) atRest(s state.Service) bool {
	defer r.enter(s.Project)()
	for i := range r.Cluster.Replicas(s.Name) {
		// A leaving instance may hold the port or the slot on the host to move to.
		limited := s.Placement.MaxPerHost > 0 || s.Update.StopFirst || s.Container.PerHost() > 0
		matters := i.Active() || (limited && !r.Cluster.OnLostHost(i))
		if matters && (i.Phase != state.Ready || r.Now.Sub(i.PhaseAt) < settledFor) {
			return false
		}
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	n := r.count(s)
	updating := r.Cluster.Updating(s.Name) && !r.held(s)
	return n.ready == scale.Wanted() && n.outdated == 0 && !updating && avoided(r.Cluster, s.Name, r.Now) == ""
}

// claim is memory on a permanent host that workloads give up for a service that cannot use the pool.
type claim struct {
	host, service string
	memory        int64
}

// freeFor returns the memory that is available to a service.
func (r *Room) freeFor(s *state.Service) int64 {
	if _, isWorkload := r.cores[s.Name]; (isWorkload && s.Name != r.claim.service) || s.Project != "" {
		return max(0, r.available(s.Project)-r.claim.memory)
	}
	return r.available(s.Project)
}

// claimFor returns a permanent host that can take an instance of a service once workloads have moved
// away. It returns the zero claim if there is no such host, or if the service can use the pool itself.
// Only the main project makes others move.
func (r *round) claimFor(s state.Service) claim {
	c := r.Cluster
	if s.Project != "" || c.Spec.HostPool == nil || s.Global || newMachineRoom(c).lacks(s, r.follows(s)) == "" {
		return claim{}
	}
	return r.claimAmong(r.free, s, r.follows(s))
}

// claimAmong is claimFor on one of the given hosts. home is as in Rooms.Choose.
func (r *round) claimAmong(rooms Rooms, s state.Service, home string) claim {
	c := r.Cluster
	stopsFirst := s.Stateful || s.Update.StopFirst || r.hasStatefulSidecar(s)
	for _, h := range c.PermanentHosts() {
		if rooms[h.Name] == nil {
			continue
		}
		k := claim{h.Name, s.Name, s.Container.Resources.Memory()}
		predecessor := false
		var gone []state.Instance
		for _, i := range c.OnHost(h.Name) {
			switch {
			case i.Phase == state.Draining || i.Phase == state.Failed:
				gone = append(gone, i)
			case !i.Active() || i.Role != state.RoleServing:
			case i.Service != s.Name && r.canLeave(serviceOf(c, i.Service), h.Name):
				gone = append(gone, i)
			case i.Service == s.Name && stopsFirst && !predecessor && superseded(c.Spec.Services[s.Name], i):
				gone = append(gone, i)
				predecessor = true
				k.memory -= r.withSidecars(definitionOf(c, i)).Container.Resources.Memory()
			}
		}
		if k.memory > 0 && r.roomWithout(h.Name, gone).lacks(s, home) == "" {
			return k
		}
	}
	return claim{}
}

// claimForStandby makes the following round free memory for a standby on one of the given hosts.
func (r *round) claimForStandby(rooms Rooms, s state.Service) {
	if r.pool != nil && s.Project == "" && r.standbyClaim.host == "" {
		r.standbyClaim = r.claimAmong(rooms, s, "")
	}
}

// canLeave reports whether an instance of a service can free its memory on a host without an interruption.
func (r *round) canLeave(s state.Service, host string) bool {
	s = r.withSidecars(s)
	if !isWorkload(r.Cluster, s) || s.Update.StopFirst || s.Container.Resources.Memory() == 0 || hasAdopted(r.Cluster, s.Name) {
		return false
	}
	for name, room := range r.free {
		if name != host && room.lacks(s, "") == "" {
			return true
		}
	}
	// The replacement may have taken the last room.
	underway := r.pool != nil && r.NextPoolHistory.moves[s.Name].id != ""
	return underway || poolCouldTake(r.Cluster, s)
}

// claimMemory makes the following round free memory for one blocked service, or else for a standby.
func (r *round) claimMemory() {
	if r.leaving(r.Cluster.Spec.Services[r.NextPoolHistory.claim.service]) > 0 {
		// The service needs the memory as soon as its previous instance has stopped.
		return
	}
	r.NextPoolHistory.claim = r.standbyClaim
	for _, name := range sortedNames(r.blocked) {
		if k := r.claimFor(r.blocked[name]); k.host != "" {
			r.NextPoolHistory.claim = k
			return
		}
	}
}
