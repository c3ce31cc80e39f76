package sim

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSimHostWithoutEngine stops Docker and all containers on one of three
// hosts, and restarts the daemon before Docker. The host must remain a passive
// voter: its instances serve elsewhere, another host leads, and there are no
// elections. It gets its share of instances within seconds of Docker's return.
func TestSimHostWithoutEngine(t *testing.T) {
	testenv.CI(t)
	for seed := range 6 {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			inParallel(t)
			inBubble(t, uint64(seed), func(t *testing.T) {
				s := newSim(t, simConfig{seed: uint64(seed), hosts: 3})
				defer s.close()
				for _, h := range s.hosts {
					h.start()
				}
				x := newChaos(s)
				s.settle("after the first start")
				f := s.hosts[0].current()
				f.min, f.max, f.spares, f.park = 6, 6, 0, 0
				x.edit(s.hosts[0], f.good())
				s.eventually("two on each host", 3*time.Minute, s.even)
				h := s.hosts[seed%len(s.hosts)]
				if seed%2 == 0 {
					h = s.leader()
				}
				s.withoutEngine(h)
				s.verdict()
			})
		})
	}
}

const engineAway = 3 * time.Minute

// withoutEngine runs the test for one host.
func (s *sim) withoutEngine(h *simHost) {
	s.tracef("the engine of %s ends", h.name)
	h.stopEngine(engineAway, false)
	back := time.Now().Add(engineAway)
	h.end(agenttest.ErrKilled)
	time.Sleep(s.dice.Between("down", 0, 3*time.Second))
	h.start()
	s.eventually("all serve elsewhere", 30*time.Second, func() string {
		if on := s.webOn(); on[h.name] > 0 || on[""] != 6 {
			return fmt.Sprint(on)
		}
		return ""
	})
	s.eventually("another host leads", 10*time.Second, func() string {
		if l := s.leader(); l == nil || l == h {
			return "it does not"
		}
		return ""
	})
	term := s.leader().process.Load().store.Stats().Term
	time.Sleep(time.Until(back))
	if now := s.leader().process.Load().store.Stats().Term; now != term {
		s.violated("6 liveness: while an engine was away, the term rose from %d to %d", term, now)
	}
	// Some instances are slow to start.
	s.eventually("it has its share", 90*time.Second, s.even)
}

// webOn counts the ready instances of web by host. The key "" holds the total.
func (s *sim) webOn() map[string]int {
	on := map[string]int{}
	if l := s.leader(); l != nil {
		c, _ := l.process.Load().node.Cluster.Current()
		for i := range c.Replicas("web") {
			if i.Phase == state.Ready && i.Unhealthy == "" {
				on[i.Host]++
				on[""]++
			}
		}
	}
	return on
}

func (s *sim) even() string {
	on := s.webOn()
	for _, h := range s.hosts {
		if on[h.name] != 2 {
			return fmt.Sprint(on)
		}
	}
	return ""
}

// eventually waits until is returns "".
func (s *sim) eventually(what string, within time.Duration, is func() string) {
	err := s.poll(what, within, 100*time.Millisecond, func(ctx context.Context) error {
		if s.broken() {
			return wait.Stop(errors.New("an invariant is violated"))
		}
		return wait.Reason(is)(ctx)
	})
	if err != nil {
		s.violated("6 liveness: %v", err)
		return
	}
	s.tracef("%s", what)
}

// poll runs check at a fixed interval of virtual time until it succeeds.
func (s *sim) poll(what string, limit, every time.Duration, check wait.Check) error {
	return wait.Poll(s.t.Context(), what, check, wait.Within(limit), wait.Every(every))
}

// holdsWithin reports whether a condition comes to hold within the limit.
func (s *sim) holdsWithin(limit, every time.Duration, holds func() bool) bool {
	return s.poll("", limit, every, wait.True(holds)) == nil
}
