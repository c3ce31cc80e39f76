package plan

import "github.com/supervisord/supervisord/internal/state"

// reserveForMain keeps side projects out of the memory that the main project's missing instances need, as
// during a backoff, a restore or sleep. Nothing is reserved for an instance that would fit nowhere anyway.
func (r *round) reserveForMain() {
	if r.Cluster.Scope() != "" || r.Cluster.Projects.Len() == 0 {
		return
	}
	r.reserveForSidecars()
	for host, memory := range r.sidecarMemory {
		r.free[host].reserved += memory
	}
	r.releaseSidecarMemory()
	var now, alone Rooms
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		s := r.withSidecars(r.Cluster.Spec.Services[name])
		if s.Container.Resources.Memory() == 0 {
			continue
		}
		missing, home := r.missing(s)
		if missing > 0 && now == nil {
			now, alone = r.roomsForMain()
		}
		if s.Global && r.count(s).outdated == 0 {
			s.Placement.MaxPerHost = 1
		}
		for range missing {
			host, _ := now.Choose(s, home, "")
			if host == "" {
				host, _ = alone.Choose(s, home, "")
			}
			if host == "" {
				break
			}
			now[host].take(name, s)
			alone[host].take(name, s)
			r.free[host].reserved += s.Container.Resources.Memory()
		}
	}
}

// missing returns the number of a service's instances that have no memory yet, and their host if it is fixed.
func (r *round) missing(s state.Service) (count int, home string) {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if _, exited := r.Cluster.ExitOf(s.Name); exited || scale.Stopped() || s.SidecarOf() != "" {
		return 0, ""
	}
	t, moving := r.Cluster.MoveOf(s.Name)
	if !moving {
		t, _ = r.Cluster.Tasks.Get(s.Name)
	}
	if t.Kind.Relocates() {
		return scale.Desired, t.Host
	}
	if n := r.count(s); !s.Once() {
		count = scale.Desired + r.surge(s, n.outdated) - n.active - r.reclaiming[s.Name] - parkedOf(r.Cluster, s)
	}
	if r.makingRoom[s.Name] {
		count--
	}
	if _, blocked := r.blocked[s.Name]; blocked {
		count = max(1, count)
	}
	return count, r.follows(s)
}

// roomsForMain returns copies of the rooms as they are, and as they would be without side projects and
// without the instances that are stopping.
func (r *round) roomsForMain() (now, alone Rooms) {
	now = Rooms{}
	alone = Rooms{}
	for name, room := range r.free {
		now[name], alone[name] = room.clone(), room.clone()
		alone[name].lent = 0
	}
	for i := range r.Cluster.Instances.Values() {
		room, known := alone[i.Host]
		stopping := i.Phase == state.Draining && !i.Parking
		if known && i.Phase != state.Done && (stopping || !r.Cluster.Owns(i.Service)) {
			room.Memory += memoryOf(r.Cluster, i)
		}
	}
	return now, alone
}
