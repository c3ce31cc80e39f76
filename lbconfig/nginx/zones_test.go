package nginx_test

import (
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// zoned returns a site whose first server is near.
func zoned(balance string, backends ...string) lbconfig.Site {
	s := site("a", backends...)
	s.Ingress.Balance, s.Servers[0].Near = balance, true
	return s
}

func TestNearInstancesArePreferred(t *testing.T) {
	t.Parallel()
	for _, balance := range []string{lbconfig.BalanceLeastConn, lbconfig.BalanceRoundRobin, lbconfig.BalanceRandom} {
		t.Run(balance, func(t *testing.T) {
			p := startNginx(t)
			p.change = append(p.change, withLua)
			near, far := backend(t, "near"), backend(t, "far")
			s := zoned(balance, near, far)
			// A finished request may count as in flight for a moment longer.
			s.Ingress.ZoneLimit = new(100)
			p.serve(s)
			if got := p.shares(40, "a.test", nil); got["near"] != 40 {
				t.Errorf("idle: %v", got)
			}

			s.Ingress.ZoneLimit = new(0)
			p.serve(s)
			if got := p.shares(60, "a.test", nil); got["far"] == 0 || got["near"] == 0 {
				t.Errorf("without a preference: %v", got)
			}

			p.serve(zoned(balance, testenv.FreeAddress(t), far))
			if got := p.shares(20, "a.test", nil); got["far"] != 20 {
				t.Errorf("with the near instance down: %v", got)
			}
		})
	}
}

func TestFullZoneSpillsOver(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	// Only the near instance accepts WebSockets.
	p.serve(zoned(lbconfig.BalanceLeastConn, longLived(t, sync.NewCond(&sync.Mutex{})), backend(t, "far")))
	for range lbconfig.DefaultZoneLimit {
		p.webSocket("a.test")
	}
	if got := p.shares(20, "a.test", nil); got["far"] != 20 {
		t.Errorf("got %v", got)
	}
}

func TestCanaryInAnotherZoneGetsItsShare(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	s := zoned(lbconfig.BalanceLeastConn, backend(t, "near"), backend(t, "far"), backend(t, "canary"))
	s.Ingress.ZoneLimit, s.Servers[2].Canary = new(100), true
	p.serve(s)
	if got := p.shares(90, "a.test", nil); got["far"] != 0 || got["canary"] < 20 || got["canary"] > 40 {
		t.Errorf("got %v, want 30 for the canary and 60 for the near instance", got)
	}
}
