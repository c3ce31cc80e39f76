package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSimGlobal rolls out two global services while hosts are drained, partitioned,
// powered off and finally removed.
func TestSimGlobal(t *testing.T) {
	testenv.CI(t)
	for _, seed := range seedsToRun(6, 6) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			simulateSeed(t, simConfig{hosts: 3, disturb: withGlobals}, uint64(seed))
		})
	}
}

// withGlobals adds the global services and returns disturbances that mostly affect
// them.
func withGlobals(x *chaos) []disturbance {
	version := 0
	edit := func() {
		h := x.editor()
		f := h.current()
		version++
		f.globalImage = fmt.Sprint("agent:", version)
		x.edit(h, f.good())
	}
	edit()
	x.settle("after the global services were added")
	x.eventually("the global services run", time.Minute, func() string {
		if n := x.check.startsOf("agent", x.hosts[0].current().globals()["agent"].Hash); n < len(x.hosts) {
			return fmt.Sprint(n, " containers have started")
		}
		return ""
	})
	return append(clustered(x), disturbance{20, edit}, disturbance{10, x.drainHost}, disturbance{10, x.isolate}, disturbance{5, x.powerCut})
}

// globals returns a global service that updates start-first and one that updates
// stop-first.
func (f simFile) globals() map[string]state.Service {
	return map[string]state.Service{
		"agent":   service("agent", f.globalImage, 16, state.Service{Replicas: 1, Global: true}),
		"shipper": service("shipper", f.globalImage, 16, state.Service{Replicas: 1, Global: true, Update: state.Update{StopFirst: true}}),
	}
}

// countOn counts a service's instances on a host.
func countOn(c state.Cluster, service, host string) (active, ready, all int) {
	for i := range c.Replicas(service) {
		if i.Host != host {
			continue
		}
		if all++; i.Active() {
			active++
		}
		if i.Phase == state.Ready {
			ready++
		}
	}
	return active, ready, all
}

func (k *checker) placedGlobal(next state.Cluster, s state.Service, host string) {
	h, _ := next.Hosts.Get(host)
	if active, _, all := countOn(next, s.Name, host); !s.Eligible(h) || active > 2 || (s.Update.StopFirst && all > 1) {
		k.sim.violated("1 bounds: %s is placed on %s, which is eligible: %v, and has %d active of %d", s.Name, host, s.Eligible(h), active, all)
	}
}

func (k *checker) drainedGlobal(next state.Cluster, s state.Service, i state.Instance) {
	h, _ := next.Hosts.Get(i.Host)
	if w := k.sim.cfg.world; w != nil && w.mayMakeRoom(next, s, i) {
		return
	}
	if _, ready, _ := countOn(next, s.Name, i.Host); i.Phase == state.Ready && s.Eligible(h) && !s.Update.StopFirst && ready == 0 {
		k.sim.violated("1 bounds: %s is drained, which leaves %s without a ready instance", i.ID, i.Host)
	}
}

// unsettledGlobal names a host that does not have exactly one instance of a global
// service. All hosts of a settled cluster are eligible.
func unsettledGlobal(c state.Cluster, s state.Service) string {
	for h := range c.Hosts.Values() {
		if _, _, all := countOn(c, s.Name, h.Name); s.Global && all != 1 {
			return fmt.Sprintf("%s has %d instances of %s", h.Name, all, s.Name)
		}
	}
	return ""
}
