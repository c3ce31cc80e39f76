package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// poolObstacle is the reason that a pool host takes no instance of a service. The zero value allows the service.
type poolObstacle struct {
	why string
	// dependsOnHost is set if that dependency is the only obstacle.
	dependsOnHost bool
}

// poolEvicts returns the reason that a pool host cannot keep an instance of a service, or "". An instance that
// depends on its host was placed by an earlier version, and an upgrade moves nothing.
func (r *Room) poolEvicts(s state.Service) string {
	if !r.inPool() {
		return ""
	}
	if obstacle := r.poolRule(s); !obstacle.dependsOnHost {
		return obstacle.why
	}
	return ""
}

func (r *Room) inPool() bool { return r != nil && r.poolRule != nil }

// markPool restricts the rooms of pool hosts to the services that may run there.
func (rooms Rooms) markPool(c state.Cluster) {
	rules := map[string]func(state.Service) poolObstacle{}
	for m := range c.Machines.Values() {
		if room, joined := rooms[m.Name]; joined {
			platform := room.Host.Platform
			if rules[platform] == nil {
				rules[platform] = poolRule(c, platform)
			}
			room.poolRule = rules[platform]
		}
	}
}

// poolRule returns Room.poolRule for a pool host with the given platform.
func poolRule(c state.Cluster, platform string) func(state.Service) poolObstacle {
	native := platform == "" || slices.ContainsFunc(c.PermanentHosts(), func(h state.Host) bool {
		return cmp.Or(h.Platform, platform) == platform
	})
	// NeedsPermanentHost reads every service, and a round checks every instance and host.
	type definition struct {
		name, hash string
		replicas   int
		autoscaled bool
	}
	permanent := map[definition]bool{}
	dependencies := map[definition]string{}
	return func(s state.Service) poolObstacle {
		if s.Project != "" && !s.Global && s.SidecarOf() == "" && c.InPreview(s.Name) {
			return poolObstacle{why: "is a pool host, which takes no previews"}
		}
		key := definition{s.Name, s.Hash, s.Replicas, s.Autoscale != nil}
		if _, known := permanent[key]; !known {
			permanent[key] = c.NeedsPermanentHost(s)
		}
		if permanent[key] {
			return poolObstacle{why: "is a pool host, which takes no service with storage or a single replica"}
		}
		if _, known := dependencies[key]; !known && !s.Global {
			dependencies[key] = hostDependency(c, s)
		}
		// An image that is in no registry was built for the permanent hosts.
		pin := s.Pin()
		wanted := s.Container.Settings.Platform
		localImage := pin.Image != "" && pin.Digest == ""
		platformBound := wanted != "" || localImage
		if !native && !strings.HasPrefix(wanted, platform) && platformBound {
			return poolObstacle{why: "runs " + platform + ", which the image is not built for"}
		}
		if what := dependencies[key]; what != "" {
			return poolObstacle{why: "is a pool host, which takes no service that uses " + what, dependsOnHost: true}
		}
		return poolObstacle{}
	}
}

// newMachineRoom returns the room of a new pool host that runs its global services. Until the size of
// a machine is known, it is assumed to have the CPU of the largest host, and memory for any instance.
func newMachineRoom(c state.Cluster) *Room {
	const ampleMemory = 1 << 50
	h := state.Host{
		Name: "a new pool host", Labels: c.Main().Spec.HostPool.Labels,
		CPUs: c.Pool.CPUs, Memory: cmp.Or(c.Pool.Memory, ampleMemory), Platform: c.Pool.Platform,
	}
	if h.CPUs == 0 {
		for other := range c.Hosts.Values() {
			h.CPUs = max(h.CPUs, other.CPUs)
		}
	}
	room := &Room{Host: h, CPUs: h.CPUs, Memory: h.Memory, Instances: map[string]int{}, poolRule: poolRule(c, h.Platform)}
	for name, s := range c.Services() {
		owner := serviceOf(c, cmp.Or(s.SidecarOf(), name))
		if owner.Global && !c.InPreview(name) && owner.Eligible(h) && stopped(c, name) == "" && room.lacks(s, "") == "" {
			room.take(name, s)
		}
	}
	return room
}

// unsizedMachineRoom is newMachineRoom for a machine that may be larger than the last one.
func unsizedMachineRoom(c state.Cluster) *Room {
	c.Pool.Memory = 0
	for other := range c.Hosts.Values() {
		c.Pool.CPUs = max(c.Pool.CPUs, other.CPUs)
	}
	return newMachineRoom(c)
}

// named returns a copy of a room for another host.
func (r *Room) named(host string) *Room {
	room := r.clone()
	room.Host.Name = host
	return room
}

// poolCouldTake reports whether the pool may add a host that suits an instance of a service.
func poolCouldTake(c state.Cluster, s state.Service) bool {
	pool := c.Main().Spec.HostPool
	if pool == nil || s.Global || c.Authority == (state.Authority{}) || c.Pool.Copied != "" {
		return false
	}
	joined := 0
	for m := range c.Machines.Values() {
		if m.Phase == state.MachineJoined {
			joined++
		}
	}
	return joined < pool.Max && newMachineRoom(c).lacks(s, c.HostFor(s)) == ""
}

// movingInterrupts reports whether a drain can stop all of a service's instances at the same time.
func movingInterrupts(s state.Service, instances int) bool {
	return s.Update.StopFirst && instances <= max(1, s.Update.Parallelism)
}

// prefersPermanent reports whether an instance of a service would keep a pool host from being removed.
func prefersPermanent(s state.Service) bool {
	return s.Once() || (s.Autoscale == nil && movingInterrupts(s, s.Replicas))
}

// anchors reports whether an instance belongs on this permanent host regardless of its load. alone is set
// for the service's only instance there: clients reach published ports only on the permanent hosts, and
// the last instance of a stop-first service cannot leave a pool host.
func (r *Room) anchors(s *state.Service, alone bool) bool {
	if r == nil || r.cores == nil || r.inPool() {
		return false
	}
	lastMustStay := alone && (s.Update.StopFirst || s.Container.PerHost() > 0)
	return prefersPermanent(*s) || lastMustStay
}

// poolOrder returns the order of the hosts for a new instance, in which all are equal without a host
// pool. A pool keeps hosts busy, so their load matters more than an even spread, but less than
// surviving the loss of a host or a zone.
func (rooms Rooms) poolOrder(s *state.Service, avoid string, crowds []map[string]int) func(a, b *Room) int {
	hosts := rooms.hostsOf(s.Name)
	newZone := func(r *Room) bool {
		return hosts > 0 && len(crowds) > 0 && crowds[0][r.Host.Labels[s.Placement.Spread[0]]] == 0 && r.bears(s.Name)
	}
	secondHost := func(r *Room) bool { return hosts == 1 && r.Instances[s.Name] == 0 && r.bears(s.Name) }
	return func(a, b *Room) int {
		if a.cores == nil {
			return 0
		}
		return cmp.Or(
			cmpBool(a.Host.Name != avoid, b.Host.Name != avoid),
			cmpBool(a.anchors(s, a.Instances[s.Name] == 0), b.anchors(s, b.Instances[s.Name] == 0)),
			cmpBool(newZone(a), newZone(b)),
			cmpBool(secondHost(a), secondHost(b)),
			cmp.Compare(a.pressure(s.Name, 1), b.pressure(s.Name, 1)),
		)
	}
}

// hostsOf returns the number of hosts that have an instance of a service and can keep it.
func (rooms Rooms) hostsOf(service string) (n int) {
	for _, room := range rooms {
		if room.Instances[service] > 0 && !room.Host.Draining && !room.Host.IsLost() {
			n++
		}
	}
	return n
}

// settledRooms returns the rooms as they will be without previews and without parked and leaving instances.
// Instances counts only the replicas. The instances of a draining host stay in its room.
func (r *round) settledRooms() Rooms {
	rooms := make(Rooms, len(r.free))
	for name, free := range r.free {
		room := *free
		room.shares = shares{}
		room.CPUs, room.Memory, room.Instances, room.Full = room.Host.CPUs, room.Host.Memory, map[string]int{}, false
		for _, memory := range free.standbys {
			room.Memory -= memory
		}
		if r.engineDownFor(name) < engineGrace {
			room.NoEngine = ""
		}
		rooms[name] = &room
	}
	for i := range r.Cluster.Instances.Values() {
		room, known := rooms[i.Host]
		if !known || !i.Active() || i.Role == state.RoleSpare || r.Cluster.InPreview(i.Service) {
			continue
		}
		room.take(i.Service, definitionOf(r.Cluster, i))
		if i.Role != state.RoleServing {
			room.Instances[i.Service]--
		}
	}
	return rooms
}

// hostDependency returns what keeps a service off the pool, or "". A definition that an earlier version
// placed on the pool may use it until its last instance there is gone. Otherwise an upgrade during a
// peak would drain the machines that carry the load.
func hostDependency(c state.Cluster, s state.Service) string {
	what := c.For(s.Name).Spec.HostDependency(s, c.Main().Spec.HostPool)
	if what == "" {
		return ""
	}
	for i := range c.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash && c.InPool(i.Host) {
			return ""
		}
	}
	return what
}
