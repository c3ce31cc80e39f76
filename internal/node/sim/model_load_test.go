package sim

import (
	"math"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
)

// simLoad models the demand on the public service and tracks its requests:
// where they go, how long they last, and which are lost.
type simLoad struct {
	sim *sim

	mu sync.Mutex
	// demand is in cores, spread over the routed instances.
	demand float64
	// sparse is set if requests are rare, so that there may be no connection
	// now but one a moment later.
	sparse bool
	// served holds the addresses that each host's nginx routes to. left is when
	// an address was removed, and busy is the period of its last requests.
	served map[string]map[string]bool
	left   map[string]time.Time
	// leftBy is the host whose nginx was the last to remove an address.
	leftBy map[string]string
	busy   map[string]span
}

type span struct{ from, until time.Time }

func newSimLoad(s *sim) *simLoad {
	return &simLoad{sim: s, demand: 1, sparse: s.dice.Chance("sparse", 0.5), served: map[string]map[string]bool{}, left: map[string]time.Time{}, leftBy: map[string]string{}, busy: map[string]span{}}
}

func (l *simLoad) set(demand float64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.demand = demand
}

func (l *simLoad) get() float64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.demand
}

// changed records the current routes of a host's nginx.
func (l *simLoad) changed(h *simHost) {
	now := map[string]bool{}
	for _, addresses := range h.balance.Served() {
		for _, a := range addresses {
			now[a] = true
		}
	}
	for a := range now {
		if !h.sim.serves(a) {
			l.lose("nginx on %s begins to send to %s, which does not serve", h.name, a)
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for a := range l.served[h.name] {
		if now[a] {
			continue
		}
		// The last requests start now, or while the old workers shut down.
		from := time.Now()
		l.left[a], l.leftBy[a] = from, h.name
		if l.sim.dice.Chance("late/"+a, 0.3) {
			from = from.Add(agenttest.Overlap - time.Millisecond)
		}
		l.busy[a] = span{from, from.Add(l.sim.dice.Between("request/"+a, 0, 3*time.Second))}
	}
	l.served[h.name] = now
}

func (s *sim) serves(address string) bool {
	for _, h := range s.allHosts() {
		if h.engine.Serves(address) {
			return true
		}
	}
	return false
}

// lose records a lost request, which is a violation in a planned run.
func (l *simLoad) lose(why string, args ...any) {
	l.sim.tracef("LOST "+why, args...)
	if l.sim.cfg.planned {
		l.sim.violated("9 requests: lost, and nothing happened that was not planned: "+why, args...)
	}
}

// use returns a container's current utilization.
func (l *simLoad) use(now time.Time, k agent.Container) autoscale.Sample {
	l.mu.Lock()
	defer l.mu.Unlock()
	routed := map[string]bool{}
	for _, served := range l.served {
		for a := range served {
			routed[a] = true
		}
	}
	cpu := 0.02
	if routed[k.Address] {
		cpu += l.demand / float64(len(routed)) / k.CPULimit
	}
	throttled := math.Min(1, math.Max(0, cpu-1))
	if time.Since(k.StartedAt) < 1500*time.Millisecond {
		cpu = 1 // warming up
	}
	cpu = math.Min(cpu, 1)
	return autoscale.Sample{Instance: k.Instance, At: now, Use: autoscale.Use{autoscale.CPU: cpu, autoscale.Memory: 0.2 + 0.1*cpu}, Throttled: throttled,
		CPUCores: cpu * k.CPULimit, MemoryBytes: uint64(float64(k.MemoryLimit) * (0.2 + 0.1*cpu))}
}

// connections implements agent.Options.Connections.
func (l *simLoad) connections(address string) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, served := range l.served {
		if served[address] && !l.sparse {
			return 2, nil
		}
	}
	if b := l.busy[address]; !time.Now().Before(b.from) && time.Now().Before(b.until) {
		return 1, nil
	}
	return 0, nil
}

// sends reports whether a host for which counts returns true may send a new
// request to an address now, and whether a request is in flight.
func (l *simLoad) sends(address string, counts func(host string) bool) (sends, working bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for host, served := range l.served {
		sends = sends || (served[address] && counts(host))
	}
	at, left := l.left[address]
	if !left || !counts(l.leftBy[address]) {
		return sends, false
	}
	return sends || time.Since(at) < agenttest.Overlap, time.Now().Before(l.busy[address].until)
}
