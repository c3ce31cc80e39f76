package plan

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

// PoolScenario is the input of EstimatePool.
type PoolScenario struct {
	// Spec must have a host pool.
	Spec state.Spec
	// Hosts lists the permanent hosts.
	Hosts []state.Host
	// Status gives the size and the boot time of a machine. The defaults are the size of the first host and 90s.
	Status state.PoolStatus
	// Loads maps service name to its load, relative to the limits in Spec. All loads start at the same
	// time. Services without a load only reserve memory.
	Loads map[string]capacity.Load
}

// PoolEstimate is the result of simulating a host pool. It does not count the permanent hosts.
type PoolEstimate struct {
	// Hours is the duration of the load, and BilledHours is the billed time of all machines.
	Hours       float64 `json:"hours"`
	BilledHours float64 `json:"billed_hours"`
	// Created counts all machines, and Most is the highest number at one time.
	Created int `json:"created"`
	Most    int `json:"most"`
	// OverloadSeconds is the time in which the load exceeded a host's CPU, or the instances that had room.
	OverloadSeconds int `json:"overload_seconds"`
	// FixedMachines is the lowest constant number of machines that avoids overload, as far as machines can.
	FixedMachines int `json:"fixed_machines"`
}

const (
	// estimateStep is the longest time between simulated decisions.
	estimateStep = 10 * time.Second
	// assumedStart is the time from a join until the host serves, if no start was measured.
	assumedStart = 15 * time.Second
)

// EstimatePool runs the autoscaler and the host pool's decisions through a recorded load. The pool starts
// with the machines that the first moment needs. Instances move between running hosts immediately, and
// schedules and earlier days are ignored. It returns capacity.ErrNothingRecorded if there is no load.
func EstimatePool(ctx context.Context, s PoolScenario) (PoolEstimate, error) {
	if s.Spec.HostPool == nil || len(s.Hosts) == 0 {
		return PoolEstimate{}, errors.New("an estimate needs a host pool and a permanent host")
	}
	sim := newPoolSimulation(ctx, s)
	for at := time.Duration(0); at < sim.span && ctx.Err() == nil; at += sim.step {
		if d, recorded := sim.demandAt(at); recorded {
			sim.advance(d)
		}
	}
	if err := ctx.Err(); err != nil {
		return PoolEstimate{}, err
	}
	if sim.elapsed == 0 {
		return PoolEstimate{}, capacity.ErrNothingRecorded
	}
	for _, m := range slices.Concat(sim.Serving, sim.Booting, sim.Draining) {
		sim.bill(m)
	}
	sim.out.Hours, sim.out.OverloadSeconds = sim.elapsed.Hours(), int(sim.overload.Seconds())
	return sim.out, nil
}

// poolSimulation is the state of EstimatePool.
type poolSimulation struct {
	poolInput
	loads map[string]capacity.Load
	// counts maps each autoscaled service to its instance count in each step of its load.
	counts map[string][]int
	// hostCPUs is the capacity of an instance without a CPU limit.
	hostCPUs float64
	// constant holds the rooms of the cluster of constant size that the pool is compared with.
	constant Rooms
	// lead is the time from the request for a machine until it serves.
	lead, step, span, elapsed, overload time.Duration
	out                                 PoolEstimate
}

func newPoolSimulation(ctx context.Context, s PoolScenario) *poolSimulation {
	c := state.New()
	c.Spec = s.Spec
	c.Pool = state.PoolStatus{CPUs: cmp.Or(s.Status.CPUs, s.Hosts[0].CPUs), Memory: cmp.Or(s.Status.Memory, s.Hosts[0].Memory)}
	for _, h := range s.Hosts {
		c.Hosts = c.Hosts.Put(h.Name, h)
	}
	sim := &poolSimulation{
		Now: time.Unix(0, 0), Spec: *s.Spec.HostPool, Status: c.Pool,
		rooms: RoomsOf(c), resumable: Rooms{}, template: newMachineRoom(c),
		loads: s.Loads, counts: map[string][]int{}, hostCPUs: s.Hosts[0].CPUs, step: estimateStep,
	}
	r := newRound(View{Cluster: c})
	start := assumedStart
	for _, name := range sortedNames(c.Spec.Services) {
		def := r.withSidecars(c.Spec.Services[name])
		load := s.Loads[name]
		if !isWorkload(c, def) {
			sim.reserve(def)
			continue
		}
		sim.workloads = append(sim.workloads, workload{def, !prefersPermanent(def)})
		if load.Step <= 0 {
			continue
		}
		sim.step, sim.span = min(sim.step, load.Step), max(sim.span, load.Step*time.Duration(len(load.Moments)))
		start = max(start, load.TimeToServe)
		if def.Autoscale != nil {
			sim.counts[name] = capacity.SimulateCounts(ctx, *def.Autoscale, load)
		}
	}
	sim.lead, sim.constant = cmp.Or(s.Status.Boot, assumedBoot)+start, maps.Clone(sim.rooms)
	return sim
}

// reserve sets aside the memory of a global or stateful service on the permanent hosts.
func (sim *poolSimulation) reserve(s state.Service) {
	if s.Once() || s.SidecarOf() != "" {
		return
	}
	if s.Global {
		s.Replicas = len(sim.rooms)
		s.Placement.MaxPerHost = 1
	} else if s.HasStandby() {
		s.Replicas = 2
		s.Placement.MaxPerHost = 1
	}
	p := packing{rooms: sim.rooms, unplaced: map[string]int{}}
	p.place(s, s.Replicas)
}

func (sim *poolSimulation) coresPerInstance(w *workload) float64 {
	return cmp.Or(w.Container.Resources.CPULimit, sim.hostCPUs)
}

// demandAt returns the demand at an offset into the loads, and whether any load has data there.
func (sim *poolSimulation) demandAt(at time.Duration) (d poolsize.Demand, recorded bool) {
	d = poolsize.Demand{At: sim.Now, Services: map[string]poolsize.ServiceDemand{}}
	for n := range sim.workloads {
		w := &sim.workloads[n]
		need := poolsize.ServiceDemand{Count: w.Replicas}
		load := sim.loads[w.Name]
		step := int(at / max(1, load.Step))
		if load.Step > 0 && step < len(load.Moments) && !math.IsNaN(load.Moments[step].CPU) {
			if w.Autoscale != nil {
				need.Count = sim.counts[w.Name][step]
			}
			need.Cores = min(load.Moments[step].CPU, float64(need.Count)) * sim.coresPerInstance(w)
			recorded = true
		}
		d.Services[w.Name] = need
	}
	return d, recorded
}

// advance simulates one step.
func (sim *poolSimulation) advance(d poolsize.Demand) {
	first := sim.elapsed == 0
	if first || sim.step > poolsize.SustainFor {
		// The demand has lasted for the entire step.
		earlier := d
		earlier.At = d.At.Add(-poolsize.SustainFor)
		sim.History, _ = sim.History.Observe(earlier, poolsize.PeakWindow(sim.Spec))
	}
	sim.History, sim.Demand = sim.History.Observe(d, poolsize.PeakWindow(sim.Spec))
	sim.follow(sim.decide())
	for len(sim.Booting) > 0 && (first || sim.Now.Sub(sim.Booting[0].Ordered) >= sim.lead) {
		sim.Booting[0].PhaseAt = sim.Now
		sim.Serving, sim.Booting = append(sim.Serving, sim.Booting[0]), sim.Booting[1:]
	}
	if len(sim.Draining) > 0 && sim.Now.Sub(sim.Draining[0].PhaseAt) >= poolsize.AssumedRemoval {
		sim.bill(sim.Draining[0])
		sim.Draining, sim.Total = sim.Draining[1:], sim.Total-1
	}
	running := maps.Clone(sim.rooms)
	for _, m := range sim.Booting {
		delete(running, m.Name)
	}
	p := sim.pack(running, d, poolsize.LimitToAdd())
	maps.Copy(sim.rooms, p.rooms)
	for n, m := range sim.Serving {
		sim.Serving[n] = machineIn(m.Machine, p.rooms[m.Name], func(string) time.Duration { return 0 })
	}
	if sim.unserved(p, d) > 0 {
		sim.overload += sim.step
	}
	sim.growConstant(d)
	sim.Now, sim.elapsed = sim.Now.Add(sim.step), sim.elapsed+sim.step
}

func (sim *poolSimulation) follow(c poolsize.Decision) {
	for range c.Resume {
		m := sim.Draining[0]
		m.PhaseAt, sim.rooms[m.Name] = sim.Now, sim.resumable[m.Name]
		sim.Serving, sim.Draining = append(sim.Serving, m), sim.Draining[1:]
	}
	for range c.Request {
		sim.out.Created++
		sim.Total++
		name := "machine " + strconv.Itoa(sim.out.Created)
		sim.rooms[name] = sim.template.named(name)
		sim.Booting = append(sim.Booting, poolsize.Machine{Name: name, Ordered: sim.Now})
	}
	if c.Reason == poolsize.Surplus {
		n := slices.IndexFunc(sim.Serving, func(m poolsize.Machine) bool { return m.Name == c.Host })
		m := sim.Serving[n]
		m.PhaseAt, sim.resumable[m.Name] = sim.Now, sim.template.named(m.Name)
		sim.Draining, sim.Serving = append(sim.Draining, m), slices.Delete(sim.Serving, n, n+1)
		delete(sim.rooms, m.Name)
	}
	sim.out.Most = max(sim.out.Most, sim.Total)
}

// unserved returns the cores of a demand that a packing cannot supply.
func (sim *poolSimulation) unserved(p packing, d poolsize.Demand) (cores float64) {
	loads := make([]float64, len(p.sorted))
	for _, w := range p.heaviest {
		// The instances that have room get the entire load.
		needed := d.Services[w.Name].Cores
		placed := float64(p.rooms.count(w.Name))
		each := min(needed/max(1, placed), sim.coresPerInstance(w))
		cores += needed - placed*each
		for n, room := range p.sorted {
			loads[n] += float64(room.Instances[w.Name]) * each
		}
	}
	for n, room := range p.sorted {
		cores += max(0, loads[n]-room.Host.CPUs)
	}
	if cores < poolsize.IdleCores {
		return 0
	}
	return cores
}

// growConstant enlarges the cluster of constant size until it carries a demand.
func (sim *poolSimulation) growConstant(d poolsize.Demand) {
	p := sim.pack(sim.constant, d, poolsize.LimitToAdd())
	for sim.unserved(p, d) > 0 {
		rooms := maps.Clone(p.rooms)
		name := "machine " + strconv.Itoa(sim.out.FixedMachines)
		rooms[name] = sim.template.named(name)
		larger := sim.pack(rooms, d, poolsize.LimitToAdd())
		if sim.unserved(larger, d) > sim.unserved(p, d)-poolsize.IdleCores {
			break
		}
		p = larger
		sim.out.FixedMachines++
	}
	sim.constant = p.rooms
}

func (sim *poolSimulation) bill(m poolsize.Machine) {
	period := max(time.Second, sim.Spec.Billing)
	sim.out.BilledHours += (sim.Now.Sub(m.Ordered) + period - 1).Truncate(period).Hours()
}
