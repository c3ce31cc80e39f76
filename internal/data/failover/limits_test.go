package failover_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// settled returns a calm world with a standby that is as ready as it can be.
func settled(hosts int) (w *world, primary, standby *host) {
	w = newWorld(1, hosts)
	w.calm = true
	w.settle()
	return w, w.host(w.pair().Primary), w.host(w.pair().Standby.Host)
}

func (w *world) pair() state.Pair {
	p, _ := w.cluster.Pairs.Get("db")
	return p
}

// until runs until a condition holds, for at most limit.
func (w *world) until(t *testing.T, what string, limit time.Duration, holds func() bool) {
	t.Helper()
	for end := w.now.Add(limit); !holds(); w.tick() {
		if w.now.After(end) || w.violation != "" {
			t.Fatalf("%s: not within %s: %s %+v", what, limit, w.violation, w.pair())
		}
	}
}

// The primary's host dies before it has reported higher limits.
func TestStandbyFindsLimitsInItsControlFile(t *testing.T) {
	for _, crashed := range []bool{false, true} {
		w, primary, standby := settled(3)
		primary.disk.wal = append(primary.disk.wal, parameter-200, parameter-300, parameter-100)
		w.replicate(standby, 100)
		primary.off, primary.server = true, nil
		if crashed {
			standby.server = nil
		}
		w.until(t, "the promotion", time.Minute, func() bool { return !standby.disk.standby })
		if w.violation != "" {
			t.Error(w.violation)
		}
	}
}

func TestUpgradeRestartsNoStandby(t *testing.T) {
	w, _, standby := settled(3)
	p := w.pair()
	p.Limits, p.Standby.Limits, p.Standby.Revision = state.ServerLimits{}, state.ServerLimits{}, ""
	w.cluster.Pairs = w.cluster.Pairs.Put("db", p)
	running := standby.server
	running.limit = 500
	for range 60 {
		w.tick()
	}
	if standby.server != running || w.pair().Limits != limits(100) {
		t.Errorf("the standby was restarted, or the limits are unknown: %+v", w.pair())
	}
}

func TestNewDefinitionOfAFailingStandbyIsTriedImmediately(t *testing.T) {
	w, _, standby := settled(3)
	w.until(t, "a long delay", time.Minute, func() bool {
		standby.server = nil
		_, exists := w.cluster.StandbyOf("db")
		return !exists && w.pair().Retry.After(w.now) && w.pair().Failures == 4
	})
	p := w.pair()
	p.Retry = w.now.Add(time.Minute)
	w.cluster.Pairs = w.cluster.Pairs.Put("db", p)
	w.deploy(true)
	w.until(t, "a new instance", 15*time.Second, func() bool { return standby.server != nil })
}

func TestPromotionOfAStandbyThatCannotBeQueriedIsCanceled(t *testing.T) {
	w, primary, standby := settled(3)
	primary.off, primary.server = true, nil
	w.until(t, "the failover", time.Minute, func() bool { return w.pair().Switch.Phase == state.SwitchPromoting })
	standby.server.locked = true
	w.until(t, "the failure", time.Minute, func() bool { return w.pair().PromotionFailed(w.cluster) })
	w.commit(state.SwitchPrimary{Service: "db", By: "an operator", Cancel: true})
	w.heal(primary)
	if w.settle(); w.violation != "" || w.pair().Primary != primary.name {
		t.Errorf("%s: %+v", w.violation, w.pair())
	}
}
