package plan

import (
	"cmp"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// sampleMaxAge is how long an instance may go without a sample, in addition to its sampling interval.
	sampleMaxAge = 10 * time.Second
	// plannedUse is the assumed CPU utilization of instances that are needed later.
	plannedUse = 0.65
	// hiddenLoad limits the estimated demand on full hosts, as a multiple of the measured usage.
	hiddenLoad = 2
	// fixedLoadLag is the time constant with which the load that cannot move changes. Backups, builds and
	// starting instances are usually done before a machine has booted.
	fixedLoadLag = time.Minute
	// assumedBoot applies until a machine has joined.
	assumedBoot = 90 * time.Second
)

// measureDemand records the demand for the host pool, and makes the round's placements follow the measured CPU.
func (r *round) measureDemand() {
	r.watchEngines()
	spec := r.Cluster.Spec.HostPool
	if spec == nil {
		return
	}
	in := &poolInput{Now: r.Now, Spec: *spec, Status: r.Cluster.Pool}
	r.pool = in
	d := poolsize.Demand{At: r.Now, Services: map[string]poolsize.ServiceDemand{}}
	meter := &cpuMeter{View: &r.View, usage: map[string]float64{}}
	permanent, previews := projectNames(r.Cluster)
	for _, project := range permanent {
		r.addWorkloads(project, d, meter)
	}
	for _, project := range previews {
		// The CPU of previews is neither a workload's nor fixed, so it adds no machine.
		for id, i := range r.Cluster.Instances.Prefix(state.Qualify(project, "")) {
			if r.Cluster.InPreview(id) {
				meter.usage[i.Host] += r.Samples[id].CPUCores
			}
		}
	}
	d.Fixed = meter.fixedLoad()
	in.Unmeasured = meter.unmeasured
	in.History, in.Demand = r.PoolHistory.demands.Observe(d, poolsize.PeakWindow(*spec))
	if in.Unmeasured != "" {
		in.History = in.History.Incomplete(r.Now)
	}
	next := r.PoolHistory
	if next.demands.Interrupted(r.Now) {
		next = PoolHistory{}
	}
	next.demands = in.History
	next.noEngine = r.NextPoolHistory.noEngine
	r.NextPoolHistory = next
	r.balance()
}

// addWorkloads adds a project's workloads to the pool's input and to d.
func (r *round) addWorkloads(project string, d poolsize.Demand, meter *cpuMeter) {
	defer r.enter(project)()
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		s := r.Cluster.Spec.Services[name]
		if r.held(s) {
			if def, ok := r.whileHeld(s); ok {
				s = def
			}
		}
		if !isWorkload(r.Cluster, s) || r.follows(s) != "" {
			continue
		}
		cores := meter.coresOf(s)
		for _, sidecar := range r.sidecarsOf(name) {
			cores += meter.coresOf(sidecar)
		}
		d.Services[name] = r.demandOf(s, cores)
		movable := !movingInterrupts(s, d.Services[name].Count) && !hasAdopted(r.Cluster, name)
		r.pool.workloads = append(r.pool.workloads, workload{r.withSidecars(s), movable})
	}
}

func isWorkload(c state.Cluster, s state.Service) bool {
	replicated := !s.Global && !s.Once() && s.SidecarOf() == ""
	return replicated && !c.InPreview(s.Name) && !c.NeedsPermanentHost(s) && hostDependency(c, s) == ""
}

// cpuMeter divides the measured CPU of the hosts between the workloads and the load that cannot move.
type cpuMeter struct {
	*View
	// usage maps host name to the cores that are accounted for so far. NaN marks missing samples.
	usage map[string]float64
	// unmeasured is a host whose samples are missing, or "".
	unmeasured string
}

// coresOf returns the CPU usage of a service's ready instances, and adds it to usage.
// An instance that is warming up counts with at most the mean of the others.
func (m *cpuMeter) coresOf(s state.Service) float64 {
	var policy autoscale.Policy
	if s.Autoscale != nil {
		policy = *s.Autoscale
	}
	policy = policy.WithDefaults()
	maxAge := sampleMaxAge + policy.SampleEvery
	var warm, warmCores, warming, warmingCores float64
	for i := range m.Cluster.Of(s.Name) {
		if i.Phase != state.Ready || i.Role == state.RoleSpare {
			continue
		}
		sample, age := m.Samples[i.ID], m.Now.Sub(i.PhaseAt)
		if m.Now.Sub(sample.At) > maxAge {
			if age > maxAge {
				m.unmeasured = i.Host
				m.usage[i.Host] = math.NaN()
			}
			continue
		}
		m.usage[i.Host] += sample.CPUCores
		if age < policy.WarmUp {
			warming = warming + 1
			warmingCores = warmingCores + sample.CPUCores
		} else {
			warm = warm + 1
			warmCores = warmCores + sample.CPUCores
		}
	}
	return warmCores + min(warmingCores, warming*warmCores/max(1, warm))
}

// fixedLoad returns Demand.Fixed, once usage includes all workloads. On pool hosts only global
// services count, so that a machine that is busy with its own setup does not call for the next one.
func (m *cpuMeter) fixedLoad() map[string]float64 {
	measured := map[string]float64{}
	last := m.PoolHistory.demands.Last()
	for h := range m.Cluster.Hosts.Values() {
		switch use, reported := m.Hosts[h.Name]; {
		case h.IsLost():
		case !reported:
			m.unmeasured = h.Name
		case m.Cluster.InPool(h.Name):
		case math.IsNaN(m.usage[h.Name]):
			measured[h.Name] = last.Fixed[h.Name]
		default:
			measured[h.Name] = max(0, use.CPU*h.CPUs-m.usage[h.Name])
		}
	}
	global := map[string]float64{}
	for i := range m.Cluster.Instances.Values() {
		pooled := i.Phase == state.Ready && m.Cluster.InPool(i.Host) && !m.Cluster.InPreview(i.Service)
		if pooled && serviceOf(m.Cluster, i.Service).Global {
			global[i.Host] += m.Samples[i.ID].CPUCores
			measured[poolsize.AnyPoolHost] = max(measured[poolsize.AnyPoolHost], global[i.Host])
		}
	}
	weight := float64(min(max(0, m.Now.Sub(last.At)), sampleMaxAge)) / float64(fixedLoadLag)
	for host, cores := range measured {
		measured[host] = last.Fixed[host] + weight*(cores-last.Fixed[host])
	}
	return measured
}

// demandOf returns the demand of a service whose instances use the given cores.
func (r *round) demandOf(s state.Service, cores float64) poolsize.ServiceDemand {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	n := r.count(s)
	if _, exited := r.Cluster.ExitOf(s.Name); exited || adoptionUndecided(r.Cluster, s) != "" {
		return poolsize.ServiceDemand{Count: n.active, Cores: cores}
	}
	need := poolsize.ServiceDemand{Count: scale.Wanted(), Cores: cores}
	record, decided := r.Records[s.Name]
	if !decided || scale.Hold != nil {
		return need
	}
	in := record.Input
	d := record.Decision
	if d.Reason == autoscale.ReasonBottleneck && !r.starved(s) {
		need.Count = min(need.Count, max(n.active, in.Policy.Min, in.Scheduled.Min))
		need.Reason = poolsize.Bottleneck
		return need
	}
	most := in.Policy.Max
	if in.Connections.Database != "" {
		most = min(most, max(need.Count, in.Connections.Instances))
	}
	unit := s.Container.Resources.CPULimit
	if len(in.Frames) > 0 {
		unit = cmp.Or(unit, in.Frames[len(in.Frames)-1].CPUs)
	}
	usable := cmp.Or(d.Measures[autoscale.CPU].Cores, unit)
	if d.Reason == autoscale.ReasonHostFull {
		need.Count = max(need.Count, min(d.Wanted, most, cmp.Or(in.Scheduled.Max, most)))
	}
	if in.HostsFull {
		// The measured usage is only what the hosts had to give.
		hidden := cmp.Or(d.Arriving*usable, cores*float64(need.Count)/float64(max(1, n.ready)))
		need.Cores = max(cores, min(hidden, hiddenLoad*cores, float64(need.Count)*usable))
	}
	next := activeBounds(in.Policy.Schedule, r.Now.Add(poolLead(r.Cluster.Pool, in.TimeToServe)))
	if least := max(in.Scheduled.Min, next.Min); least > in.Policy.Min {
		need = scheduledDemand(need, s, least)
	}
	if r.Expected != nil && usable > 0 {
		most = min(most, cmp.Or(next.Max, most))
		expected := unit * r.Expected(s.Name, r.Now, r.Now.Add(poolLead(r.Cluster.Pool, in.TimeToServe)))
		count := min(most, int(math.Ceil(expected/usable/plannedUse)))
		if expected = min(expected, float64(count)*usable); expected > need.Cores {
			need = poolsize.ServiceDemand{Count: max(need.Count, count), Cores: expected, Reason: poolsize.Foreseen}
		}
	}
	return need
}

// poolLead returns the time from a request for a machine until an instance serves there.
func poolLead(status state.PoolStatus, timeToServe time.Duration) time.Duration {
	return cmp.Or(status.Boot, assumedBoot) + timeToServe + poolsize.SustainFor
}

// scheduledDemand raises a demand to a scheduled minimum. Those instances are meant to be used, so they need CPU
// even while they are idle. An instance without a reservation or a limit counts as one core.
func scheduledDemand(d poolsize.ServiceDemand, s state.Service, count int) poolsize.ServiceDemand {
	cpus, _ := Need(s)
	cores := float64(count) * cmp.Or(cpus, 1) * plannedUse
	if count <= d.Count && cores <= d.Cores {
		return d
	}
	return poolsize.ServiceDemand{Count: max(d.Count, count), Cores: max(d.Cores, cores), Reason: poolsize.Scheduled}
}

// starved reports whether a service has an instance on a host without spare CPU. That host may be
// the bottleneck.
func (r *round) starved(s state.Service) bool {
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Phase == state.Ready && r.Hosts[i.Host].CPU >= nearlyFullCPU {
			return true
		}
	}
	return false
}
