package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Previews only borrow memory. Other projects plan as if that memory were free, and call reclaim before
// they use it.

// previewCooldown is how long previews stay out of the memory that they were evicted from, after its last use.
const previewCooldown = 2 * time.Minute

// previewLimit is the most memory that previews may have on a host. The zero value is no limit.
type previewLimit struct {
	memory int64
	until  time.Time
}

// shares describes how projects share the memory of a host.
type shares struct {
	// previews is the set of projects that expire.
	previews map[string]bool
	// lent is the memory of their instances.
	lent  int64
	limit previewLimit
	// reserved is the memory that the main project is waiting for.
	reserved int64
}

// available returns the memory that a project may count on. It is negative if the host is overcommitted.
func (r *Room) available(project string) int64 {
	switch {
	case project == "":
		return r.Memory + r.lent
	case !r.previews[project]:
		return r.Memory + r.lent - r.reserved
	case r.limit.until.IsZero():
		return r.Memory - r.reserved
	}
	return min(r.Memory-r.reserved, r.limit.memory-r.lent)
}

// hold gives memory to a project.
func (r *Room) hold(project string, memory int64) {
	r.Memory -= memory
	if r.previews[project] {
		r.lent += memory
	}
}

// evicts reports whether previews must leave before the host has an amount of memory.
func (r *Room) evicts(memory int64) bool { return r.lent > 0 && memory > max(0, r.Memory) }

// evictionCost orders the hosts for an instance. A host that has evicted previews recently comes before one
// that has not, so that the following rounds choose it again. A second host for a service is worth an eviction.
func (rooms Rooms) evictionCost(r *Room, s *state.Service) int {
	switch replicated := s.Replicas > 1 || s.Autoscale != nil; {
	case !r.evicts(s.Container.Resources.Memory()):
		return 0
	case replicated && r.Instances[s.Name] == 0 && rooms.hostsOf(s.Name) == 1 && !rooms.hasFreeHost(s):
		return 0
	case !r.limit.until.IsZero():
		return 1
	}
	return 2
}

// hasFreeHost reports whether a host without an instance of a service can take one without an eviction.
func (rooms Rooms) hasFreeHost(s *state.Service) bool {
	for _, r := range rooms {
		if r.Instances[s.Name] == 0 && !r.evicts(s.Container.Resources.Memory()) && r.lacks(*s, "") == "" {
			return true
		}
	}
	return false
}

// measureRoom computes the free capacity of the hosts, with the limits that earlier evictions have left.
func (r *round) measureRoom() {
	r.free = RoomsOf(r.Cluster).without(r.NoEngine).under(r.Hosts)
	r.NextPreviewHistory.limits = map[string]previewLimit{}
	renewed := r.Now.Add(previewCooldown)
	for host, limit := range r.PreviewHistory.limits {
		room, known := r.free[host]
		if !known {
			continue
		}
		// A rollout needs its surge again after each delay.
		rolling := r.Cluster.Rollout.Active() && !r.Cluster.Rollout.Stalled
		if inUse := room.available("") <= limit.memory; inUse || rolling || limit.until.After(renewed) {
			limit.until = renewed
		}
		if r.Now.Before(limit.until) {
			room.limit, r.NextPreviewHistory.limits[host] = limit, limit
		}
	}
}

// reclaim reports whether a service must wait for previews to free memory on a host. If so, it evicts
// them and sets the memory aside for the rest of the round.
func (r *round) reclaim(host, service string, memory int64) bool {
	room := r.free[host]
	if !room.evicts(memory) || room.previews[r.Cluster.Scope()] {
		return false
	}
	_, reserves := leavingAndReserves(r.Cluster, host)
	r.drainReserves(reserves)
	r.reclaiming[service]++
	room.Memory -= memory
	missing := -room.Memory
	here := r.Cluster.OnHost(host)
	var victims []state.Instance
	// A sidecar leaves with its owner.
	held := map[string]int64{}
	for _, i := range here {
		unit := i
		if i.Owner != "" {
			unit, _ = r.Cluster.Instances.Get(i.Owner)
		}
		preview := r.Cluster.InPreview(i.Service)
		leaving := !unit.Active() && unit.Phase != state.Parked
		freesMemory := preview || (r.reclaiming[unit.Service] > 0 && !unit.Parking)
		switch {
		case i.Phase == state.Done:
		case leaving && freesMemory:
			missing -= memoryOf(r.Cluster, i)
		case preview:
			if held[unit.ID] += memoryOf(r.Cluster, i); i.Owner == "" {
				victims = append(victims, i)
			}
		}
	}
	slices.SortStableFunc(victims, func(a, b state.Instance) int { return evictionOrder(r.Cluster, a, b) })
	for _, i := range victims {
		// A preview's token may read the reason, so it names no service of another project.
		drain := urgentDrain(i, "a permanent project needs its memory")
		if missing > 0 && held[i.ID] > 0 && r.do(drain, service+" needs its memory") {
			missing -= held[i.ID]
			room.limit = previewLimit{room.available(""), r.Now.Add(previewCooldown)}
			r.NextPreviewHistory.limits[host] = room.limit
		}
	}
	r.Pending[service] = "waiting for instances on " + host + " to stop, because previews have its free memory"
	return true
}

// reclaimInstance is reclaim for a new instance of a service, which it counts as placed.
func (r *round) reclaimInstance(host string, s state.Service) bool {
	if !r.reclaim(host, s.Name, s.Container.Resources.Memory()) {
		return false
	}
	r.free[host].Instances[s.Name]++
	return true
}

// reclaimGrowth is reclaim for the larger successor of an instance that is stopped first, so that the
// eviction adds no downtime. other is a host for the successor that does not need the instance's memory, or "".
func (r *round) reclaimGrowth(s state.Service, i state.Instance, other string) bool {
	need := s.Container.Resources.Memory()
	if room, known := r.free[i.Host]; !known || room.lent == 0 || (other != "" && !r.free[other].evicts(need)) {
		return false
	}
	more := need - r.withSidecars(definitionOf(r.Cluster, i)).Container.Resources.Memory()
	return r.fitsWithout(s, i.Host, []state.Instance{i}) && r.reclaim(i.Host, s.Name, more)
}

// evictionOrder puts parked instances first, and jobs and starting databases last. Between them, it
// empties one preview after another, starting with the one that was deployed least recently.
func evictionOrder(c state.Cluster, a, b state.Instance) int {
	busy := func(i state.Instance) bool {
		return i.Role == state.RoleJob || (i.Phase == state.Starting && c.HoldsData(i))
	}
	p, _ := c.Projects.Get(c.ProjectOf(a.Service))
	q, _ := c.Projects.Get(c.ProjectOf(b.Service))
	return cmp.Or(
		cmpBool(a.Role == state.RoleSpare, b.Role == state.RoleSpare),
		cmpBool(!busy(a), !busy(b)),
		p.Expires.Add(-p.Expire).Compare(q.Expires.Add(-q.Expire)),
		cmp.Compare(p.Name, q.Name),
		cmpBool(!c.HoldsData(a), !c.HoldsData(b)),
	)
}

// mayDisplace reports whether the project of a view gains memory by removing a parked instance. That
// excludes projects with a higher priority, and memory that Room.available already includes.
func mayDisplace(c state.Cluster, parked state.Instance) bool {
	own := priorityOf(c, c.Scope())
	other := priorityOf(c, c.ProjectOf(parked.Service))
	return own == other || (own == priorityMain && other == priorityPermanent)
}
