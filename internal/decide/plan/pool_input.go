package plan

import (
	"maps"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

// PoolHistory carries the host pool's observations from one round to the next. It is immutable. A new
// leader starts with the zero value.
type PoolHistory struct {
	demands poolsize.History
	// noEngine maps each host whose Docker is unreachable to the time at which that was first seen.
	noEngine map[string]time.Time
	// moves maps service name to its instance that is leaving a busy host.
	moves map[string]move
	// relieved is when an instance last started to leave a host because of its CPU.
	relieved time.Time
	claim    claim
}

// poolInput is the input of a PoolDecision, with the rooms and services from which placements are predicted.
type poolInput struct {
	poolsize.Input
	// rooms holds the hosts that accept instances, including the booting machines. resumable holds the draining
	// machines as they would be without their drains.
	rooms, resumable Rooms
	// template is a new machine, and unsized is one whose size is unknown.
	template, unsized *Room
	workloads         []workload
	// waiting holds the jobs, canaries and replacements that have found no host.
	waiting []state.Service
	// jobs holds the definitions of Jobs.
	jobs []state.Service
}

// decide returns the next change of the pool.
func (in *poolInput) decide() poolsize.Decision {
	in.Hosts, in.Pack = len(in.rooms), in.predict
	return in.Decide()
}

// predict implements poolsize.Input.Pack.
func (in *poolInput) predict(change poolsize.Change, d poolsize.Demand, limit poolsize.Limit) poolsize.Packing {
	rooms := maps.Clone(in.rooms)
	template := in.template
	for _, name := range change.Without {
		delete(rooms, name)
	}
	for _, name := range change.Resumed {
		rooms[name] = in.resumable[name]
	}
	if change.Unsized {
		template = in.unsized
	}
	for n := range change.Added {
		room := template.named(template.Host.Name + strconv.Itoa(n))
		rooms[room.Host.Name] = room
	}
	p := in.pack(rooms, d, limit)
	out := poolsize.Packing{Unplaced: p.unplaced, Hot: p.hot, Excess: p.excess, JobFits: map[string]bool{}}
	for _, room := range p.sorted {
		out.CPUs += room.Host.CPUs
	}
	for _, job := range in.jobs {
		out.JobFits[job.Name] = p.hasRoom(job)
	}
	return out
}

// machineIn describes a machine by its room. moveTime returns the time that an instance of a service takes to move.
func machineIn(m state.Machine, room *Room, moveTime func(service string) time.Duration) poolsize.Machine {
	out := poolsize.Machine{Machine: m, Host: room.Host}
	for service, n := range room.Instances {
		// Services move concurrently, and the instances of each service one at a time.
		out.Instances, out.MoveTime = out.Instances+n, max(out.MoveTime, time.Duration(n)*moveTime(service))
	}
	return out
}

// exportDecision returns the public form of a decision.
func exportDecision(d poolsize.Decision, at time.Time) PoolDecision {
	reasons := [poolsize.Reasons]PoolReason{
		poolsize.CPU: PoolCPU, poolsize.NoRoom: PoolNoRoom, poolsize.Scheduled: PoolScheduled, poolsize.Foreseen: PoolForeseen,
		poolsize.BelowMin: PoolBelowMin, poolsize.AtMax: PoolAtMax, poolsize.Backoff: PoolBackoff, poolsize.Bottleneck: PoolBottleneck,
		poolsize.Unsuitable: PoolUnsuitable, poolsize.Surplus: PoolSurplus, poolsize.AboveMax: PoolAboveMax, poolsize.AtMin: PoolAtMin,
		poolsize.Needed: PoolNeeded, poolsize.Booting: PoolBooting, poolsize.Draining: PoolDraining, poolsize.Observing: PoolObserving,
		poolsize.MetricsMissing: PoolMetricsMissing, poolsize.Deploying: PoolDeploying, poolsize.Paid: PoolPaid, poolsize.Occupied: PoolOccupied,
	}
	return PoolDecision{
		At: at, Reason: reasons[d.Reason], From: d.From, To: d.To, Booting: d.Booting,
		Demand: d.Demand, Peak: d.Peak, Capacity: d.Capacity, Service: d.Service, Host: d.Host, Until: d.Until,
	}
}
