package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

// The host pool predicts placements by applying the planner's own rules to a copy of the rooms. It starts
// from the current placement, because the planner could not reach an ideal one.

// unevenness is how far one host may exceed a limit that a service's hosts meet on average. Whole
// instances cannot fill hosts evenly.
const unevenness = 0.15

// workload is a replicated service that no data ties to a host.
type workload struct {
	// Service includes the memory of its sidecars.
	state.Service
	// movable is set if an instance can move without interrupting the service.
	movable bool
}

func (w *workload) staysOn(r *Room) bool { return r.anchors(&w.Service, r.Instances[w.Name] == 1) }

// utilization returns the fraction of the host's CPU that is in use with the given additional cores.
func (r *Room) utilization(more float64) float64 {
	if r.Host.CPUs <= 0 {
		return 0
	}
	return (r.load + more) / r.Host.CPUs
}

// pressure returns how far the host is above PoolRemoveWithin with more instances of a service. It is 0
// if the service is idle or the cluster has no pool.
func (r *Room) pressure(service string, more int) float64 {
	if r == nil || r.cores[service] < poolsize.IdleCores {
		return 0
	}
	return max(0, r.utilization(float64(more)*r.cores[service])-PoolRemoveWithin)
}

// bears reports whether another instance of a service could stay on the host without being moved for its load.
func (r *Room) bears(service string) bool {
	return !r.Full && r.pressure(service, 1) <= PoolAddAbove-PoolRemoveWithin
}

// relieves reports whether moving an instance with the given usage from another host to r is worth a start.
func (r *Room) relieves(from *Room, cores float64) bool {
	after := r.utilization(cores)
	gain := 0.05
	if after > PoolAddAbove {
		gain = 0.1
	}
	return cores >= poolsize.IdleCores && (after <= PoolRemoveWithin || after <= from.utilization(0)-gain)
}

// give reverses take.
func (r *Room) give(s state.Service) {
	cpus, memory := Need(s)
	r.CPUs += cpus
	r.Memory += memory
	r.load -= r.cores[s.Name]
	r.Instances[s.Name]--
}

func (r *Room) clone() *Room {
	room := *r
	room.Instances = maps.Clone(r.Instances)
	return &room
}

func (rooms Rooms) count(service string) (n int) {
	for _, room := range rooms {
		n += room.Instances[service]
	}
	return n
}

// packing is the predicted placement of a demand.
type packing struct {
	rooms Rooms
	// sorted holds the rooms in name order, and heaviest holds the workloads by descending usage per instance.
	sorted   []*Room
	heaviest []*workload
	// unplaced maps service name to the number of instances that fit nowhere.
	unplaced map[string]int
	// hot is a service whose hosts are above the limit, or "". excess is the sum of the cores above the limit.
	hot    string
	excess float64
}

// newPacking copies rooms and loads them with the demand of the instances that they have.
func newPacking(rooms Rooms, workloads []workload, d poolsize.Demand) packing {
	p := packing{rooms: make(Rooms, len(rooms)), unplaced: map[string]int{}}
	cores := make(map[string]float64, len(workloads))
	for n := range workloads {
		w := &workloads[n]
		cores[w.Name] = d.Services[w.Name].PerInstance()
		p.heaviest = append(p.heaviest, w)
	}
	slices.SortStableFunc(p.heaviest, func(a, b *workload) int { return cmp.Compare(cores[b.Name], cores[a.Name]) })
	for _, name := range slices.Sorted(maps.Keys(rooms)) {
		room := rooms[name].clone()
		room.cores = cores
		room.load = d.Fixed[name]
		if room.inPool() {
			room.load = d.Fixed[poolsize.AnyPoolHost]
		}
		room.load += p.statelessCores(room)
		p.rooms[name], p.sorted = room, append(p.sorted, room)
	}
	return p
}

// pack predicts the placement of a demand on rooms.
func (in *poolInput) pack(rooms Rooms, d poolsize.Demand, limit poolsize.Limit) packing {
	p := newPacking(rooms, in.workloads, d)
	for _, w := range p.heaviest {
		for range p.rooms.count(w.Name) - d.Services[w.Name].Count {
			p.fullest(w).give(w.Service)
		}
	}
	for _, w := range in.workloads {
		p.place(w.Service, d.Services[w.Name].Count-p.rooms.count(w.Name))
	}
	// Each move lowers the higher utilization of two hosts, so the loop ends.
	for {
		w, from, to := p.nextMove(limit, func(w *workload) bool { return d.Services[w.Name].Reason != poolsize.Bottleneck })
		if w == nil {
			break
		}
		from.give(w.Service)
		to.take(w.Name, w.Service)
	}
	p.judge(limit)
	for _, s := range in.waiting {
		p.place(s, 1)
	}
	return p
}

func (p *packing) place(s state.Service, count int) {
	for ; count > 0; count-- {
		host, _ := p.rooms.Choose(s, "", "")
		if host == "" {
			p.unplaced[s.Name] += count
			return
		}
		p.rooms[host].take(s.Name, s)
	}
}

// fullest returns the room from which a scale-in removes an instance.
func (p *packing) fullest(w *workload) *Room {
	service := w.Name
	return slices.MinFunc(p.sorted, func(a, b *Room) int {
		return cmp.Or(
			cmpBool(a.Instances[service] > 0, b.Instances[service] > 0),
			cmpBool(!w.staysOn(a), !w.staysOn(b)),
			cmp.Compare(b.pressure(service, 0), a.pressure(service, 0)),
			cmp.Compare(b.Instances[service], a.Instances[service]),
			cmpBool(a.inPool(), b.inPool()),
		)
	})
}

func (p *packing) statelessCores(room *Room) (cores float64) {
	for _, w := range p.heaviest {
		cores += float64(room.Instances[w.Name]) * room.cores[w.Name]
	}
	return cores
}

// above returns the rooms that exceed a limit, busiest first.
func (p *packing) above(limit poolsize.Limit) (hot []*Room) {
	const roundingError = 1e-9
	for _, room := range p.sorted {
		if room.utilization(0) > limit.Utilization+roundingError && p.statelessCores(room) >= limit.Stateless*room.Host.CPUs {
			hot = append(hot, room)
		}
	}
	slices.SortStableFunc(hot, func(a, b *Room) int { return cmp.Compare(b.utilization(0), a.utilization(0)) })
	return hot
}

// nextMove returns an allowed workload with an instance that should leave a host above the limit, or nil.
func (p *packing) nextMove(limit poolsize.Limit, allowed func(*workload) bool) (w *workload, from, to *Room) {
	for _, from := range p.above(limit) {
		for _, w := range p.heaviest {
			cores := from.cores[w.Name]
			relieves := func(to *Room) bool { return to.relieves(from, cores) }
			movable := w.movable && from.Instances[w.Name] > 0 && !w.staysOn(from)
			if !movable || !slices.ContainsFunc(p.sorted, relieves) || !allowed(w) {
				continue
			}
			if host, _ := p.rooms.Choose(w.Service, "", ""); host != "" && relieves(p.rooms[host]) {
				return w, from, p.rooms[host]
			}
		}
	}
	return nil, nil, nil
}

// judge sets hot and excess.
func (p *packing) judge(limit poolsize.Limit) {
	for _, room := range p.above(limit) {
		p.excess += room.load - limit.Utilization*room.Host.CPUs
		if p.hot != "" {
			continue
		}
		usage := func(w *workload) float64 { return float64(room.Instances[w.Name]) * room.cores[w.Name] }
		main := slices.MaxFunc(p.heaviest, func(a, b *workload) int { return cmp.Compare(usage(a), usage(b)) })
		var load, cpus float64
		for _, other := range p.sorted {
			if other.Instances[main.Name] > 0 {
				load = load + other.load
				cpus = cpus + other.Host.CPUs
			}
		}
		if load > limit.Utilization*cpus || room.utilization(0) > limit.Utilization+unevenness {
			p.hot = main.Name
		}
	}
}

func (p packing) hasRoom(s state.Service) bool {
	return slices.ContainsFunc(p.sorted, func(r *Room) bool { return r.lacks(s, "") == "" })
}
