package plan

import (
	"slices"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// scale decides a service's instance count from its load or an operator's hold.
func (r *round) scale(s state.Service) {
	if s.Autoscale == nil {
		return
	}
	scale, ok := r.Cluster.Scales.Get(s.Name)
	if !ok || scale.Stopped() || scale.Asleep {
		return
	}
	in := autoscale.Input{
		Now:     r.Now,
		Policy:  *s.Autoscale,
		Desired: scale.Desired,
		LastOut: scale.LastOut,
		LastIn:  scale.LastIn,
		Hold:    scale.Hold,
		Frames:  r.Frames(s.Name),
		// The currently scheduled bounds.
		Scheduled: activeBounds(s.Autoscale.Schedule, r.Now),
		OfHost: autoscale.PerMetric[bool]{
			autoscale.CPU:    s.Container.Resources.CPULimit == 0,
			autoscale.Memory: s.Container.Resources.MemoryLimit == 0,
		},
		TimeToServe:    r.TimeToServe[s.Name],
		UsableCores:    r.UsableCores[s.Name],
		UsableRequests: r.Capacities[s.Name].Estimate.Requests,
		Connections:    r.connectionBound(s.Name),
		Foreseen:       r.Foreseen[s.Name],
		Rolling:        r.Cluster.Canary.Of(s.Name) || r.holdsCount(s),
	}
	in = s.Parks().Allow(in, parkedOf(r.Cluster, s))
	in.HostsFull = (r.crowded(s) && !r.heldByLimit(s, in.Frames)) || r.slowedByHosts(s, in)
	in.MemoryNotShared = r.Memory[s.Name].NotShared
	if len(r.Memory[s.Name].Leaks) == 0 {
		in.Kills = scale.Kills
	}
	for i := range r.Cluster.Replicas(s.Name) {
		switch i.Phase {
		case state.Ready:
			in.Ready++
		case state.Assigned, state.Starting:
			in.Starting++
		}
	}
	d := autoscale.Decide(in)
	r.Decisions[s.Name] = d
	r.Records[s.Name] = autoscale.Record{Input: in, Decision: d, Algorithm: autoscale.Algorithm}
	r.recordCapacity(scale)
	if d.Changes() {
		r.do(state.ScaleTo{Service: s.Name, Decision: d}, string(d.Reason))
	}
}

// holdsCount reports whether a service's update keeps it from scaling in. An update that lacks
// room needs the capacity that a scale-in frees, and one that waits may do so for hours.
func (r *round) holdsCount(s state.Service) bool {
	if r.stages[s.Name] != state.StageReplacement || r.held(s) || r.Cluster.Rollout.Stalled {
		return false
	}
	host, _ := r.choose(s)
	return host != ""
}

// crowded reports whether the CPU is full on every host that could take another
// instance of a service or has one parked.
func (r *round) crowded(s state.Service) bool {
	return r.free.anyFull() && r.onEveryHost(s, r.free.isFull)
}

// IsStarved reports whether an instance waits for a core often enough to serve noticeably less. Its own limit
// makes it wait too.
func IsStarved(s autoscale.Sample) bool {
	const noticeable = 0.25
	return s.CPUWait-s.Throttled >= noticeable
}

// slowedByHosts reports whether a service has slowed down because it or a dependency waits for cores, and no host has any
// to spare. A full host alone proves nothing, because other processes may have a low priority.
func (r *round) slowedByHosts(s state.Service, in autoscale.Input) bool {
	isExhausted := func(host string) bool { return r.Hosts[host].exhausted() }
	isNeeded := func(name string) bool {
		return name == s.Name || slices.Contains(dependencies(r.Cluster.Spec, s.Name), name)
	}
	for host, use := range r.Hosts {
		if isExhausted(host) && slices.ContainsFunc(use.Starved, isNeeded) {
			return r.onEveryHost(s, isExhausted) && in.HasSlowed()
		}
	}
	return false
}

// onEveryHost reports whether some host could take another instance of a service or has one parked, and whether
// isFull holds for every such host.
func (r *round) onEveryHost(s state.Service, isFull func(host string) bool) bool {
	parked := map[string]bool{}
	for i := range r.Cluster.InRole(s.Name, state.RoleSpare) {
		parked[i.Host] = parked[i.Host] || (i.Phase == state.Parked && i.Revision == s.Hash)
	}
	home := r.Cluster.HostFor(s)
	full := false
	for name, room := range r.free {
		if room.lacks(s, home) != "" && !parked[name] {
			continue
		}
		if full = isFull(name); !full {
			return false
		}
	}
	return full
}

// heldByLimit reports whether a service is throttled by its own CPU limit on
// hosts that other workloads fill. More instances then take CPU from those
// workloads, because the kernel shares CPU by container. This ends when the
// instances no longer reach their limit.
func (r *round) heldByLimit(s state.Service, frames []autoscale.Frame) bool {
	limit := s.Container.Resources.CPULimit
	if limit == 0 || len(frames) == 0 || !frames[len(frames)-1].AtLimit() {
		return false
	}
	home := r.Cluster.HostFor(s)
	for _, room := range r.free {
		own := room.Instances[s.Name]
		if (own > 0 || room.lacks(s, home) == "") && float64(own)*limit < ofInstances*room.Host.CPUs {
			return true
		}
	}
	return false
}
