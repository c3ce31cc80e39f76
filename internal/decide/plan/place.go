package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Room is a host's free capacity: its resources minus its instances'
// reservations.
type Room struct {
	Host state.Host
	// CPUs is in cores and may be negative, because CPU is shared by weight.
	// Memory is in bytes and may not be overcommitted.
	CPUs   float64
	Memory int64
	// Instances counts the instances of each service, for spreading services
	// over hosts.
	Instances map[string]int
	// NoEngine is the reason the host's Docker is unreachable, or "" if it is
	// reachable.
	NoEngine string
	// Full reports whether the host's CPU is saturated.
	Full bool
	// DiskFull reports whether a launch would probably fail for lack of disk
	// space.
	DiskFull bool
	// standbys maps a service to the memory that is set aside for its standby, which has no
	// instance while it is built or restarted.
	standbys map[string]int64
	// poolRule returns the reason a pool host cannot run a service. It is nil for a permanent host.
	poolRule func(state.Service) poolObstacle
	// load is the CPU demand on the host, and cores maps service name to the demand of one instance. They
	// are set only in a cluster with a host pool.
	load  float64
	cores map[string]float64
	claim claim
	shares
}

// HostUse is a host's utilization. All values range from 0 to 1.
type HostUse struct {
	// CPU is the usage of all cores, and Instances is the part of it due to
	// instances.
	CPU, Instances float64
	// Waiting is the fraction of time that some process waits for a core, or 0
	// if the kernel does not report it.
	Waiting float64
	// Disk is the usage of the daemon's or Docker's file system, whichever is
	// fuller.
	Disk float64
	// Memory is the measured memory usage.
	Memory float64
	// Starved has the service of each instance for which IsStarved holds, in any order.
	Starved []string
}

const (
	// fullCPU is the host CPU usage that leaves none for more instances.
	// nearlyFullCPU applies instead if processes wait for CPU at least mostWait
	// of the time.
	fullCPU, nearlyFullCPU, mostWait = 0.95, 0.9, 0.5
	// ofInstances is the fraction of the CPU at which the instances themselves
	// count as filling the host. More instances would then only take CPU from
	// each other.
	ofInstances = 0.6
	// fullDisk is the disk usage at which other hosts are preferred. The host
	// is not excluded, because the rest of a large disk may be enough.
	fullDisk = 0.99
)

// exhausted reports whether a host has no spare CPU, whatever uses it.
func (u HostUse) exhausted() bool {
	return u.CPU >= fullCPU || (u.CPU >= nearlyFullCPU && u.Waiting >= mostWait)
}

func (u HostUse) full() bool { return u.Instances >= ofInstances && u.exhausted() }

// Need returns the resources that one instance of a service reserves: its
// reservation, or its limit if it has no reservation.
func Need(s state.Service) (cpus float64, memory int64) {
	res := s.Container.Resources
	return cmp.Or(res.CPUReservation, res.CPULimit), res.Memory()
}

// Rooms maps host name to free capacity.
type Rooms map[string]*Room

// RoomsOf computes the free capacity of every host.
func RoomsOf(c state.Cluster) Rooms {
	rooms := make(Rooms, c.Hosts.Len())
	c = c.Main()
	previews := map[string]bool{}
	for name, p := range c.Projects.All() {
		previews[name] = p.IsPreview()
	}
	for h := range c.Hosts.Values() {
		rooms[h.Name] = &Room{Host: h, CPUs: h.CPUs, Memory: h.Memory, Instances: map[string]int{}}
		rooms[h.Name].previews = previews
	}
	for i := range c.Instances.Values() {
		// Draining and failed instances still hold their memory.
		room, ok := rooms[i.Host]
		s := definitionOf(c, i)
		switch {
		case !ok || i.Phase == state.Done:
		case i.Phase == state.Parked, i.Reserve && !limitedPerHost(serviceOf(c, i.Service)):
			room.hold(s.Project, s.Container.Resources.Memory())
		default:
			room.take(i.Service, s)
		}
	}
	for p := range c.Pairs.Values() {
		room, assigned := rooms[p.Standby.Host]
		scale, _ := c.Scales.Get(p.Service)
		if _, exists := c.StandbyOf(p.Service); assigned && !exists && scale.Wanted() > 0 {
			room.setAside(serviceOf(c, p.Service))
		}
	}
	rooms.markPool(c)
	return rooms
}

func limitedPerHost(s state.Service) bool {
	return s.Placement.MaxPerHost > 0 || s.Container.PerHost() > 0
}

// setAside reserves the memory for a service's standby, if the host has that much.
func (r *Room) setAside(s state.Service) {
	_, memory := Need(s)
	if memory > r.available(s.Project) {
		return
	}
	if r.standbys == nil {
		r.standbys = map[string]int64{}
	}
	r.standbys[s.Name] = memory
	r.Memory -= memory
}

// release frees the memory that is set aside for a service's standby.
func (r *Room) release(service string) {
	r.Memory += r.standbys[service]
	delete(r.standbys, service)
}

// definitionOf returns the definition that an instance runs, or else its service's.
func definitionOf(c state.Cluster, i state.Instance) state.Service {
	s, known := c.OwnDefinition(i)
	if !known {
		s, _ = c.ServiceOf(i)
	}
	return s
}

// without marks the hosts whose Docker is unreachable, with the reason.
func (rooms Rooms) without(engines map[string]string) Rooms {
	for name, why := range engines {
		if room, ok := rooms[name]; ok {
			room.NoEngine = why
		}
	}
	return rooms
}

// under marks the hosts whose CPU or disk is full.
func (rooms Rooms) under(use map[string]HostUse) Rooms {
	for name, u := range use {
		if room, ok := rooms[name]; ok {
			room.Full = u.full()
			room.DiskFull = u.Disk >= fullDisk
		}
	}
	return rooms
}

// isFull reports whether a host is known to have no CPU left.
func (rooms Rooms) isFull(host string) bool {
	room, ok := rooms[host]
	return ok && room.Full
}

func (rooms Rooms) anyFull() bool {
	for _, room := range rooms {
		if room.Full {
			return true
		}
	}
	return false
}

// hasEngine reports whether a host's Docker is available, as far as is known.
func (rooms Rooms) hasEngine(host string) bool {
	room, ok := rooms[host]
	return !ok || room.NoEngine == ""
}

// take reserves capacity for one more instance of a service. The name is passed
// separately because an instance may outlive its service's definition.
func (r *Room) take(name string, s state.Service) {
	cpus, memory := Need(s)
	r.CPUs -= cpus
	r.hold(s.Project, memory)
	r.load += r.cores[name]
	r.Instances[name]++
}

// lacks returns the reason a host cannot take another instance of a service, or
// "" if it can.
func (r *Room) lacks(s state.Service, home string) string {
	h := r.Host
	if k, against := s.Placement.Against(h); against {
		return "does not meet " + k.String()
	}
	if r.inPool() {
		if why := r.poolRule(s).why; why != "" {
			return why
		}
	}
	_, memory := Need(s)
	most, alone := s.Placement.MaxPerHost, s.Container.PerHost()
	switch {
	case home != "" && home != h.Name:
		return "does not hold its data"
	case h.IsLost():
		return "is lost"
	case h.HasLeftover(s.Project):
		return "has yet to delete an earlier project with this name"
	case h.Draining && home == "":
		return "is being drained"
	case r.NoEngine != "":
		return "cannot reach its container engine"
	case most > 0 && r.Instances[s.Name] >= most:
		return fmt.Sprintf("already runs %d (max_replicas_per_node is %d)", r.Instances[s.Name], most)
	case alone > 0 && r.Instances[s.Name] >= alone:
		return "already has an instance that uses the same port or address"
	case r.freeFor(&s) < memory && s.Project != "" && memory <= r.Memory:
		return "reserves its free memory for another project"
	case r.freeFor(&s) < memory:
		return fmt.Sprintf("has %d MiB of free memory but needs %d MiB", r.freeFor(&s)>>20, memory>>20)
	}
	return ""
}

// Choose picks the host for a new instance of a service. Among the eligible
// hosts with enough memory it prefers, in order: a disk that is not full, the
// fewest instances under its spread label values, a CPU that is not full, no eviction of previews, the
// fewest instances of the service, the most free CPU, the most free memory, and
// the name.
//
// With a host pool, poolOrder takes precedence over spreading, and permanent hosts win ties.
//
// The avoid host is used only if no other fits, and home is the host with the
// service's data, if any. If no host fits, host is "" and why lists what each
// lacks.
func (rooms Rooms) Choose(s state.Service, home, avoid string) (host, why string) {
	if len(rooms) == 0 {
		return "", "no host has joined"
	}
	var fits []*Room
	var lacks []string
	for _, name := range slices.Sorted(maps.Keys(rooms)) {
		if lack := rooms[name].lacks(s, home); lack != "" {
			lacks = append(lacks, name+" "+lack)
		} else {
			fits = append(fits, rooms[name])
		}
	}
	if len(fits) == 0 {
		return "", "no suitable host: " + strings.Join(lacks, ", ")
	}
	crowds := rooms.crowds(s)
	byPool := rooms.poolOrder(&s, avoid, crowds)
	best := slices.MinFunc(fits, func(a, b *Room) int {
		if c := cmpBool(!a.DiskFull, !b.DiskFull); c != 0 {
			return c
		}
		if c := byPool(a, b); c != 0 {
			return c
		}
		for n, label := range s.Placement.Spread {
			if c := cmp.Compare(crowds[n][a.Host.Labels[label]], crowds[n][b.Host.Labels[label]]); c != 0 {
				return c
			}
		}
		return cmp.Or(
			cmpBool(a.Host.Name != avoid, b.Host.Name != avoid),
			cmpBool(!a.Full, !b.Full),
			cmp.Compare(rooms.evictionCost(a, &s), rooms.evictionCost(b, &s)),
			cmp.Compare(a.Instances[s.Name], b.Instances[s.Name]),
			cmpBool(!a.inPool(), !b.inPool()),
			cmp.Compare(b.CPUs, a.CPUs),
			cmp.Compare(b.Memory, a.Memory),
			cmp.Compare(a.Host.Name, b.Host.Name),
		)
	})
	if home != "" {
		return best.Host.Name, "it holds the data of " + s.Name
	}
	return best.Host.Name, "has the most free capacity"
}

// crowds counts a service's instances for each value of each spread label.
func (rooms Rooms) crowds(s state.Service) []map[string]int {
	crowds := make([]map[string]int, len(s.Placement.Spread))
	for n, label := range s.Placement.Spread {
		crowds[n] = map[string]int{}
		for _, r := range rooms {
			crowds[n][r.Host.Labels[label]] += r.Instances[s.Name]
		}
	}
	return crowds
}
