package plan

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// Work is what an instance would lose if it were stopped now.
type Work struct {
	// Jobs is the number of jobs that the application has declared.
	Jobs int
	// Sockets is the number of TCP sockets, which includes WebSockets and other streams from any host.
	Sockets int
	// InFlight is the number of requests from all hosts' nginx that await a response.
	InFlight float64
	// CPU is the usage in cores, or the fraction of the limit if that is less than one core.
	CPU float64
	// Metric is the instance's value of the service's custom metric.
	Metric float64
}

// cpuStep is the resolution at which CPU usage is compared. Smaller differences are noise.
const cpuStep = 0.1

// stake ranks an instance by what it has to lose. Lower values leave first.
type stake struct {
	// jobs is declared by the application, so it takes precedence over an even spread.
	jobs float64
	// load is only measured, so it decides between otherwise equal instances.
	load float64
}

// stakes maps the IDs of a service's instances to their stakes. The load is the sum of the measurements,
// each relative to its highest value among the instances, so the measurement that differs most decides.
func stakes(d *draft, s state.Service, instances []state.Instance) map[string]stake {
	perInstance := s.OwnMetric != nil && !s.OwnMetric.Shared && len(s.OwnMetric.Command) == 0
	measurements := func(w Work) [4]float64 {
		if !perInstance {
			w.Metric = 0
		}
		return [...]float64{float64(w.Sockets), w.InFlight, math.Floor(w.CPU / cpuStep), w.Metric}
	}
	// The lower bounds give a single connection or step of CPU less weight than a clear difference.
	highest := [...]float64{4, 4, 4, math.SmallestNonzeroFloat64}
	anyJobs := false
	for _, i := range instances {
		anyJobs = anyJobs || d.Work[i.ID].Jobs > 0
		for n, value := range measurements(d.Work[i.ID]) {
			if value > highest[n] {
				highest[n] = value
			}
		}
	}
	all := make(map[string]stake, len(instances))
	for _, i := range instances {
		w, measured := d.Work[i.ID]
		k := stake{jobs: float64(w.Jobs)}
		if !measured && (anyJobs || s.Ingress == nil) {
			// It may have a job, so it ranks between the idle instances and the busy ones.
			k.jobs = 0.5
		}
		for n, value := range measurements(w) {
			if value > 0 {
				k.load += value / highest[n]
			}
		}
		all[i.ID] = k
	}
	return all
}

// sortByStake moves the instances with the least to lose to the front, and keeps the order of equal ones.
func sortByStake(d *draft, s state.Service, instances []state.Instance) {
	by := stakes(d, s, instances)
	slices.SortStableFunc(instances, func(a, b state.Instance) int {
		return cmp.Or(cmp.Compare(by[a.ID].jobs, by[b.ID].jobs), cmp.Compare(by[a.ID].load, by[b.ID].load))
	})
}

// awaitsWork reports whether a new leader must wait for samples before it chooses among a service's ready instances.
func awaitsWork(d *draft, service string) bool {
	if !d.Now.Before(d.WorkDue) {
		return false
	}
	for i := range d.Cluster.Replicas(service) {
		if _, measured := d.Work[i.ID]; !measured && i.Phase == state.Ready && !d.Cluster.OnLostHost(i) {
			d.wake(d.WorkDue)
			return true
		}
	}
	return false
}

// zoneCrowds maps each host to the number of a service's instances that share its value of each
// label in placement.preferences, most important first.
func zoneCrowds(c state.Cluster, s state.Service, perHost map[string]int) map[string][]int {
	crowds := map[string][]int{}
	for _, label := range s.Placement.Spread {
		zones := map[string]string{}
		inZone := map[string]int{}
		for name, n := range perHost {
			h, _ := c.Hosts.Get(name)
			zones[name] = h.Labels[label]
			inZone[zones[name]] += n
		}
		for name, zone := range zones {
			crowds[name] = append(crowds[name], inZone[zone])
		}
	}
	return crowds
}

// stopIsOptional reports whether an instance leaves only for a lower load, to sleep or to even out the hosts. Its host
// then waits for the declared jobs, which may have started after the last sample. A preview does not
// wait, because a permanent project may need its memory.
func (r *round) stopIsOptional(s state.Service, i state.Instance, want int) bool {
	if r.Cluster.InPreview(s.Name) || i.Unhealthy != "" {
		return false
	}
	if why := r.unwanted(s, i); why != "" {
		return why == r.rebalancing[i.ID]
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	followsLoad := s.Autoscale != nil && scale.Hold == nil && want > 0 && want == scale.Desired && want <= s.Autoscale.Max
	isSurplus := followsLoad && i.Phase == state.Ready && scale.Decision.Reason != autoscale.ReasonConnections
	return isSurplus || r.Cluster.Asleep(s.Name) || r.completesMove(s, want)
}

// moveEndsWithin is how long after its replacement is ready a moved instance may be drained. It covers an election.
const moveEndsWithin = time.Minute

// completesMove reports whether a service's one surplus instance is the result of spread, which marks
// no instance once the replacement is ready: the newest instance has just started on a host with fewer than another.
func (r *round) completesMove(s state.Service, want int) bool {
	var newest state.Instance
	var active, most int
	perHost := map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		active++
		perHost[i.Host]++
		most = max(most, perHost[i.Host])
		if !i.PlacedAt.Before(newest.PlacedAt) {
			newest = i
		}
	}
	recent := newest.Phase != state.Ready || r.Now.Sub(newest.PhaseAt) < moveEndsWithin
	return active == want+1 && recent && perHost[newest.Host] < most
}
