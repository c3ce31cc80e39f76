package failover_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// problem returns the summary and the hint of a current problem, or "".
func (w *world) problem(key problems.Key) string {
	all := problems.Find(problems.View{Now: w.now, Cluster: w.cluster, Connected: true})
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

func TestStatusDuringAFailover(t *testing.T) {
	w, primary, standby := settled(3)
	primary.off = true
	w.until(t, "the failover", time.Minute, func() bool { return w.pair().Switch.Phase == state.SwitchPromoting })
	if got, want := w.problem(problems.ServiceDown), "its standby on "+standby.name+" is being promoted"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if !slices.ContainsFunc(slices.Collect(w.cluster.Events.Values()), func(e state.Event) bool {
		return e.Kind == state.EventHostLost && len(e.Names) == 0 && e.Detail == "db"
	}) {
		t.Error("the event of the lost host does not mention the standby")
	}
}

func TestReleaseEndsAfterTheStandbyHasRestarted(t *testing.T) {
	w, _, _ := settled(3)
	ended := func() bool { return w.cluster.Rollout.Revision == 0 }
	w.until(t, "the first release", 5*time.Minute, ended)
	w.deploy(true)
	w.until(t, "the release", 5*time.Minute, ended)
	if i, _ := w.cluster.StandbyOf("db"); i.Revision != w.cluster.Spec.Hash || w.problem(problems.StandbyNotReady) != "" {
		t.Errorf("the standby is %+v: %s", i, w.problem(problems.StandbyNotReady))
	}
}
