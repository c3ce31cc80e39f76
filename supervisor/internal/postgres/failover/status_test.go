package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

// problem returns the summary and the hint of a current problem, or "".
func (w *world) problem(key problems.Key) string {
	all := problems.Of(problems.View{Now: w.now, Cluster: w.cluster, Connected: true})
	if at := slices.IndexFunc(all, func(p problems.Problem) bool { return p.Key == key }); at >= 0 {
		return all[at].Summary + "; " + all[at].Hint
	}
	return ""
}

func TestUnfitStandbyIsAProblemWithTwoHosts(t *testing.T) {
	w, _, standby := settled(2)
	if got := w.problem(problems.StandbyNotReady); got != "" {
		t.Fatal(got)
	}
	standby.server.paused = true
	w.until(t, "the problem", 10*time.Second, func() bool { return strings.Contains(w.problem(problems.StandbyNotReady), "paused") })
}

func TestDrainDoesNotCutOffClients(t *testing.T) {
	w, primary, standby := settled(3)
	w.broken = map[string]map[string]string{primary.name: {"db-ro": "i/o timeout"}}
	w.commit(state.DrainHost{Name: primary.name})
	if w.run(time.Minute); w.pair().Switch.ID != 0 {
		t.Fatalf("a switch has started: %+v", w.pair())
	}
	w.broken, w.planned = nil, 0
	w.until(t, "the switch", time.Minute, func() bool { return w.pair().Primary == standby.name })
}
