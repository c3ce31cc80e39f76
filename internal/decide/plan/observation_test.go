package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// disturbance changes the input of the round in a given second, and reports whether the round runs.
type disturbance func(second int, v *plan.View) (runs bool)

// secondsUntil runs a round every second, and returns the second in which done becomes true. The silent
// hosts never report.
func (w *world) secondsUntil(done func() bool, disturb disturbance, silent ...string) int {
	began := w.now
	var seen plan.Observation
	for second := range 3600 {
		w.now = began.Add(time.Duration(second) * time.Second)
		v := plan.View{Now: w.now, Cluster: w.Cluster, Grace: plan.DefaultGrace, Observation: seen, Contact: map[string]time.Time{}}
		for name := range w.Hosts.All() {
			v.Contact[name] = w.now
		}
		for _, name := range silent {
			v.Contact[name] = began
		}
		if !disturb(second, &v) {
			continue
		}
		seen = v.Observation.With(v)
		v.Observation = seen
		for _, s := range plan.Round(v).Steps {
			w.must(s.Command)
		}
		if done() {
			return second
		}
	}
	return -1
}

func undisturbed(int, *plan.View) bool { return true }

func stalledBetween(from, to int) disturbance {
	return func(second int, _ *plan.View) bool { return second <= from || second >= to }
}

func dockerDownBetween(from, to int) disturbance {
	return func(second int, v *plan.View) bool {
		if from < second && second < to {
			v.NoEngine = map[string]string{"a": "Docker is down"}
		}
		return true
	}
}

func TestOnlyObservedTimeCountsTowardMonitorPeriod(t *testing.T) {
	election := func(second int, v *plan.View) bool {
		if second == 40 {
			v.Observation = plan.Observation{}
		}
		return true
	}
	for name, tc := range map[string]struct {
		disturb disturbance
		want    int
		why     string
	}{
		"undisturbed":               {undisturbed, 60, ""},
		"Docker is down":            {dockerDownBetween(10, 30), 80, ""},
		"Docker is down at the end": {dockerDownBetween(59, 100), 103, ""},
		"Docker stays down":         {dockerDownBetween(10, 9999), -1, "web-1 cannot be monitored on host a: Docker is down"},
		"the leader stalls":         {stalledBetween(10, 90), 140, ""},
		"an election":               {election, 100, ""},
	} {
		w, s := empty(t), web("v1", 1)
		s.Update.Monitor = time.Minute
		w.release(s)
		w.round()
		w.ready()
		got := w.secondsUntil(func() bool { return w.Rollout.Revision == 0 }, tc.disturb)
		if _, why := w.stands(1); got != tc.want || !strings.Contains(why, tc.why) {
			t.Errorf("%s: healthy in second %d (%s), want %d (%s)", name, got, why, tc.want, tc.why)
		}
	}
}

func TestLeaderDoubtsItselfFirst(t *testing.T) {
	for name, tc := range map[string]struct {
		peers, silent string
		disturb       disturbance
		want          int
	}{
		"one of three":     {"b c", "b", undisturbed, 10},
		"one of two":       {"b", "b", undisturbed, 10},
		"two of five":      {"b c d e", "b c", undisturbed, 10},
		"two of three":     {"b c", "b c", undisturbed, 30},
		"a stalled leader": {"b c", "b", stalledBetween(1, 22), 30},
		"a slow leader":    {"b c", "b", func(second int, _ *plan.View) bool { return second%5 == 0 }, 50},
	} {
		w := empty(t)
		for peer := range strings.FieldsSeq(tc.peers) {
			w.host(peer)
		}
		lost := func() bool { h, _ := w.Hosts.Get("b"); return h.IsLost() }
		if got := w.secondsUntil(lost, tc.disturb, strings.Fields(tc.silent)...); got != tc.want {
			t.Errorf("%s: b is lost in second %d, want %d", name, got, tc.want)
		}
	}
}

func TestNewLeaderJudgesWithoutBaseline(t *testing.T) {
	for errors, want := range map[float64]state.ReleaseState{
		0: state.ReleaseHealthy, .15: state.ReleaseHealthy, .5: state.ReleaseFailed, 1: state.ReleaseFailed,
	} {
		v := visit(t, 1, shop("web", "v1", 1))
		v.behave = v.ifNew(3600, behavior{errors: errors})
		next := shop("web", "v2", 1)
		next.Update.StopFirst = true
		v.release(next)
		revision := v.Spec.Revision
		for range 5 {
			v.step()
		}
		clear(v.seconds)
		v.secondsUntil(func() bool { return v.Rollout.Revision != revision }, func(_ int, view *plan.View) bool {
			v.now = v.now.Add(-time.Second)
			v.serve(1)
			view.Responses = v.seconds
			return true
		})
		if got, why := v.stands(revision); got != want || strings.Contains(why, "previous revision") {
			t.Errorf("with an error rate of %g, the release is %s (%s), want %s", errors, got, why, want)
		}
	}
}

func TestAutomaticRollbackSkipsUntriedDefinition(t *testing.T) {
	other := func(hash string) state.Service {
		s := web(hash, 1)
		s.Name = "other"
		return s
	}
	for name, tc := range map[string]struct {
		readyFor    time.Duration
		other, want string
	}{
		"it crashes immediately":          {time.Second, "o1", "v1"},
		"it has worked":                   {time.Hour, "o1", "v2"},
		"another service changed with it": {time.Second, "o2", "v3"},
	} {
		v := visit(t, 1, web("v1", 1), other("o1"))
		v.must(state.StopService{Service: "web", By: "root"})
		v.deploy(web("v2", 1), other(tc.other))
		v.must(state.StartService{Service: "web", By: "root"})
		v.round()
		v.ready()
		v.now = v.now.Add(tc.readyFor)
		v.release(web("v3", 1), other(tc.other))
		v.round()
		v.failNew("v3", "crashed")
		v.round()
		if got := v.Spec.Services["web"].Hash; got != tc.want || v.Rollout.Paused != (got == "v3") {
			t.Errorf("%s: web has %s, want %s; rollout %+v", name, got, tc.want, v.Rollout)
		}
	}
}
