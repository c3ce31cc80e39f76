package sim

import (
	"cmp"
	"context"
	"maps"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Clients are modeled in steps of one second. Requests arrive at every host's nginx, which
// divides them among its servers by weight. Each container serves its queue as fast as its CPU
// limit, its host and its workers allow.
const (
	// requestCost is the CPU time of a request in seconds.
	requestCost = 0.04
	// workers is the number of requests that a container works on concurrently.
	workers = 8
	// slowWait is the time in seconds that each request waits during the "slow" fault.
	slowWait = 2
	// patience is the time in seconds after which a client gives up.
	patience = 10
)

// clients is the load on the sites.
type clients struct {
	// rate is the number of requests per second to each site, unless spike overrides it.
	rate, spike int
	// slowed counts the faults that make every request wait, as a locked table would.
	slowed int
	noise  *rand.Rand
	// overloaded maps a service to the last time that its instances together were nearly saturated.
	overloaded map[string]time.Time
	// listening maps an address to its running container.
	listening map[string]*box
}

// servingState is a container's work in the last second.
type servingState struct {
	// arrivals maps each nginx to the requests that it sent.
	arrivals map[*machine]float64
	// queue is the number of waiting requests, and served the number of responses so far.
	queue, served    float64
	cores, throttled float64
	// sick is set if every request fails.
	sick bool
}

func (b *box) cost() float64 {
	if flawOf(b.definition) == needsCPU {
		return 3 * requestCost
	}
	return requestCost
}

// usableCores returns the CPU that a container can use on an idle host.
func (b *box) usableCores() float64 { return cmp.Or(b.cpus, 1) }

// rateOf returns the request rate of a site. An operator gives a service without autoscaling
// enough replicas for its load.
func (w *world) rateOf(s state.Service) float64 {
	if w.latest.MaySleep(s.Name) {
		return 0
	}
	rate := float64(cmp.Or(w.spike, w.rate))
	if s.Autoscale == nil {
		return min(rate, 0.75*float64(s.Replicas)/requestCost)
	}
	return rate
}

// serveClients plays one second of requests. The caller must hold the guard.
func (w *world) serveClients(c state.Cluster) {
	at := map[string]*box{}
	w.listening = at
	for _, b := range w.boxes {
		if b.arrivals = nil; b.running && b.address != "" {
			at[b.address] = b
		}
	}
	var entries []*machine
	for n, h := range w.allHosts() {
		m := w.machines[h]
		clear(m.inFlight)
		clear(m.routed)
		if m.cores = 0; !m.away && n < len(w.hosts) {
			entries = append(entries, m)
		} else if !m.away {
			// A pool host has routes, but no public address.
			for _, site := range h.balance.Config().Sites {
				w.route(m, site, 0, at)
			}
		}
	}
	for _, m := range entries {
		for _, site := range m.host.balance.Config().Sites {
			w.route(m, site, w.rateOf(serviceIn(c, site.Service))/float64(len(entries)), at)
		}
	}
	demand, capacity, asked := map[string]float64{}, map[string]float64{}, map[*simHost]float64{}
	for _, b := range at {
		asked[b.host] += min(b.usableCores(), (b.queue+sum(b.arrivals))*b.cost())
	}
	for i := range c.Instances.Values() {
		b := w.boxes[i.ID]
		if b == nil || at[b.address] != b {
			continue
		}
		// A saturated host slows all of its containers.
		cores := b.usableCores() * min(1, w.machines[b.host].cpus/max(asked[b.host], 0.001))
		if b.arrivals != nil {
			demand[i.Service] += sum(b.arrivals) * b.cost()
			capacity[i.Service] += cores
		}
		w.serve(b, cores, w.failsEveryRequest(c, b))
	}
	for name := range demand {
		if demand[name] > 0.85*capacity[name] {
			w.overloaded[name] = time.Now()
		}
	}
}

func sum(arrivals map[*machine]float64) (total float64) {
	for _, n := range arrivals {
		total += n
	}
	return total
}

// route divides the requests to a site among its servers. nginx logs a failed attempt for a
// server that does not respond, and tries another.
func (w *world) route(m *machine, site lbconfig.Site, rate float64, at map[string]*box) {
	responds := func(b *box) bool { return b.answers() && !w.machines[b.host].away }
	total := 0
	for _, server := range site.Servers {
		if m.routed[server.Address] = true; responds(at[server.Address]) {
			total += max(1, server.Weight)
		} else if rate > 0 {
			w.log(m, server.Address, 1, http.StatusBadGateway, 0.001)
		}
	}
	if n := uint64(rate); total == 0 && n > 0 {
		m.addResponses(site.Service, accesslog.Counts{Requests: n, Errors: n})
	}
	for _, server := range site.Servers {
		if b := at[server.Address]; responds(b) && rate > 0 {
			if b.arrivals == nil {
				b.arrivals = map[*machine]float64{}
			}
			b.arrivals[m] += rate * float64(max(1, server.Weight)) / float64(total)
		}
	}
}

// failsEveryRequest reports whether a container responds to every request with an error.
func (w *world) failsEveryRequest(c state.Cluster, b *box) bool {
	s := b.definition
	return b.sick || flawOf(s) == servesNoPages || w.lacksDatabase(c, s) || w.predates(s, renaming) || w.hasBrokenBackend(s)
}

// lacksDatabase reports whether a service depends on a database that does not respond.
func (w *world) lacksDatabase(c state.Cluster, s state.Service) bool {
	for _, d := range s.DependsOn {
		if serviceIn(c, d.Service).Database == nil {
			continue
		}
		responds := false
		for i := range c.Replicas(d.Service) {
			responds = responds || w.boxes[i.ID].answers()
		}
		if !responds {
			return true
		}
	}
	return false
}

// serve lets a container work on its requests for one second.
func (w *world) serve(b *box, cores float64, failing bool) {
	arrived, cost := sum(b.arrivals), b.cost()
	work := cost / min(1, cores)
	if w.slowed > 0 {
		work += slowWait
	}
	capacity := min(cores/cost, workers/work)
	done := min(capacity, b.queue+arrived)
	b.queue += arrived - done
	abandoned := max(0, b.queue-patience*capacity)
	b.queue -= abandoned
	b.served += done
	b.cores, b.throttled = done*cost, 0
	if b.queue > 0 && b.cores >= 0.99*b.usableCores() {
		b.throttled = 1
	}
	w.machines[b.host].cores += b.cores
	// Requests also wait for each other below saturation, as in an M/D/1 queue.
	busy := min(0.9, b.cores/cores)
	took := work + cost*busy/(2*(1-busy)) + b.queue/capacity
	failed := 0.0
	if failing {
		failed = 1
	} else if flawOf(b.definition) == returnsErrors {
		failed = 0.5
	}
	for _, h := range w.hosts {
		m := w.machines[h]
		if b.arrivals[m] == 0 {
			continue
		}
		part := b.arrivals[m] / arrived
		m.addResponses(b.definition.Name, w.log(m, b.address, part*done*(1-failed), http.StatusOK, took))
		m.addResponses(b.definition.Name, w.log(m, b.address, part*done*failed, http.StatusInternalServerError, took))
		m.addResponses(b.definition.Name, w.log(m, b.address, part*abandoned, 0, patience))
		m.inFlight[b.address] = w.round(part * (b.queue + done*(took-b.queue/capacity)))
	}
}

// round rounds up or down at random, so that the mean is x.
func (w *world) round(x float64) int { return int(x + w.noise.Float64()) }

// log adds about n attempts to an nginx's access log, and returns them as responses to clients.
func (w *world) log(m *machine, address string, n float64, status int, seconds float64) (responses accesslog.Counts) {
	counts := m.logged[address]
	for range w.round(n) {
		took := time.Duration(seconds * (0.6 + 0.8*w.noise.Float64()) * float64(time.Second))
		a := m.sampleRoute(w.listening[address], accesslog.Attempt{Status: status, Took: took, Client: 1 + w.noise.Uint32N(1000)})
		counts.Add(a)
		m.logged[address] = counts
		responses.Add(accesslog.Attempt{Status: a.Status, Took: a.Took})
	}
	return responses
}

// addResponses adds to what a service's clients have got from this nginx.
func (m *machine) addResponses(service string, responses accesslog.Counts) {
	if responses.Sent() > 0 {
		sum := m.responses[service]
		sum.Absorb(responses)
		m.responses[service] = sum
	}
}

// readAccessLog implements node.Parts.Access.
func (m *machine) readAccessLog() (map[string]accesslog.Counts, error) {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	logged := m.logged
	traffic.EncodeTotals(logged, m.responses)
	m.logged, m.responses = map[string]accesslog.Counts{}, traffic.Totals{}
	return logged, nil
}

// countInFlight implements node.Parts.InFlight.
func (m *machine) countInFlight(bool) (map[string]int, error) {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	return maps.Clone(m.inFlight), nil
}

// Sample implements Sampler.
func (m *machine) Sample(_ context.Context, now time.Time, targets []sample.Target) (all []autoscale.Sample, err error) {
	const idleCores, memoryUse = 0.01, 0.3
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	for _, t := range targets {
		b := m.world.boxes[t.Instance]
		if b == nil || !b.running {
			continue
		}
		cores := min(b.usableCores(), b.cores+idleCores)
		all = append(all, autoscale.Sample{
			Instance: t.Instance, At: now, Throttled: b.throttled, CPUCores: cores, MemoryBytes: uint64(memoryUse * float64(b.memory)),
			Use: autoscale.Use{autoscale.CPU: cores / cmp.Or(b.cpus, m.cpus), autoscale.Memory: memoryUse},
		})
	}
	return all, nil
}

// MachineUse implements node.HostHealth.
func (m *machine) MachineUse() exchange.Machine {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	return exchange.Machine{CPU: min(1, m.cores/m.cpus)}
}

// Reports implements node.HostHealth. Simulated hosts have no health checks.
func (m *machine) Reports() []exchange.HealthReport { return nil }
