package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// serving returns a world in which all instances of s are ready.
func serving(t testing.TB, s state.Service) *world {
	w := newWorld(t, s)
	w.round()
	w.ready()
	w.now = w.now.Add(time.Minute)
	return w
}

// makeUnhealthy makes the named instances unhealthy.
func (w *world) makeUnhealthy(names ...string) {
	w.t.Helper()
	for _, name := range names {
		for i := range w.Instances.Values() {
			if i.Name == name && i.Phase == state.Ready {
				w.must(state.ReportHealth{ID: i.ID, Unhealthy: "no answer"})
			}
		}
	}
}

// recover makes all unhealthy instances healthy again.
func (w *world) recover() {
	w.t.Helper()
	for id, i := range w.Instances.All() {
		if i.Unhealthy != "" {
			w.must(state.ReportHealth{ID: id})
		}
	}
}

// last returns the message of the newest event of a kind.
func (w *world) last(kind state.EventKind) string {
	message := ""
	for e := range w.Events.Values() {
		if e.Kind == kind {
			message = wording.Event(e)
		}
	}
	return message
}

func TestSingleUnhealthyInstanceIsReplacedImmediately(t *testing.T) {
	w := serving(t, web("v1", 3))
	w.makeUnhealthy("web-2")
	w.wants(w.round(), "state.Fail", "place web-4 v1 on a")
	if w.last(state.EventCheckSuspected) != "" {
		t.Error("one unhealthy instance is no reason to suspect the check")
	}
}

func TestUnhealthyInstancesAreReplacedOneAtATime(t *testing.T) {
	w := serving(t, web("v1", 5))
	w.makeUnhealthy("web-1", "web-2")
	w.wants(w.round(), "state.Fail", "place web-6 v1 on a")
	w.wants(w.round())
	w.ready()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "state.Fail", "place web-7 v1 on a")
}

func TestUnhealthyMajorityServesUntilReplaced(t *testing.T) {
	w := serving(t, web("v1", 3))
	w.makeUnhealthy("web-1", "web-2", "web-3")
	w.wants(w.round(), "state.Suspect", "place web-4 v1 on a")
	want := "the health check of web is probably wrong, or a shared dependency is down: 3 of 3 instances are unhealthy (web-1: no answer); the instances keep serving until a healthy one can replace them"
	if got := w.last(state.EventCheckSuspected); got != want {
		t.Errorf("it says %q", got)
	}
	w.wants(w.round())
	w.ready()
	w.wants(w.round(), "drain web-3 v1", "place web-5 v1 on a")
	w.ready()
	// Half of the instances are healthy now, so the check is trusted for the
	// rest.
	w.wants(w.round(), "state.Fail", "state.Suspect")
	if got := w.last(state.EventCheckTrusted); got != "the health check of web is reliable again after 0s" {
		t.Errorf("it says %q", got)
	}
}

func TestBusyInstancesAreNotTakenFromAServiceUnderLoad(t *testing.T) {
	answers := requests(100, 10, 0, 200)
	for _, tc := range []struct {
		name    string
		slow    []string
		traffic accesslog.Counts
		want    []string
	}{
		{"one of three is too slow for its check", []string{"web-1"}, answers, []string{"place web-4 v1 on a"}},
		{"all are", []string{"web-1", "web-2", "web-3"}, answers, nil},
		{"one hangs", []string{"web-1"}, accesslog.Counts{}, []string{"state.Fail", "place web-4 v1 on a"}},
		{"one gives hardly any answers", []string{"web-1"}, requests(30, 6, 6, 504), []string{"state.Fail", "place web-4 v1 on a"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := serving(t, public("v1", 3))
			traffic := map[string]accesslog.Counts{}
			for i := range w.Instances.Values() {
				if slices.Contains(tc.slow, i.Name) {
					w.must(state.ReportHealth{ID: i.ID, Unhealthy: "no answer in time", Slow: true})
					traffic[i.Name] = tc.traffic
				}
			}
			w.wants(w.steps(plan.View{Traffic: w.traffic(traffic)}), tc.want...)
		})
	}
}

func TestANewInstanceIsNotTakenAwayWhileTheOneItReplacesIsUnhealthy(t *testing.T) {
	w := serving(t, public("v1", 6))
	round := func(answers accesslog.Counts, want ...string) {
		t.Helper()
		traffic := map[string]accesslog.Counts{}
		for i := range w.Instances.Values() {
			if i.Unhealthy != "" {
				traffic[i.Name] = answers
			}
		}
		w.wants(w.steps(plan.View{Traffic: w.traffic(traffic)}), want...)
	}
	for i := range w.Instances.Values() {
		if i.Name == "web-1" || i.Name == "web-2" {
			w.must(state.ReportHealth{ID: i.ID, Unhealthy: "no answer in time", Slow: true})
		}
	}
	round(requests(100, 10, 0, 200), "place web-7 v1 on a")
	// On an overloaded host, the instance's response rate fluctuates.
	round(requests(30, 6, 6, 504))
	round(requests(100, 10, 0, 200))
}

func TestOnlyUnhealthyInstanceServesUntilReplaced(t *testing.T) {
	w := serving(t, web("v1", 1))
	w.makeUnhealthy("web-1")
	w.wants(w.round(), "place web-2 v1 on a")
	w.must(state.Fail{ID: "web-2." + fmt.Sprint(w.Index), Reason: "not ready"})
	w.gone()
	w.wants(w.round(), "place web-2 v1 on a")
	w.ready()
	// Next to a healthy instance, it is an ordinary unhealthy instance.
	w.wants(w.round(), "drain web-1 v1")
}

func TestInstanceThatBecomesHealthyAgainStays(t *testing.T) {
	w := serving(t, web("v1", 1))
	w.makeUnhealthy("web-1")
	w.round()
	w.recover()
	w.wants(w.round(), "drain web-2 v1")
}

func TestUnhealthyStatefulInstanceIsReplacedOnlyByOperator(t *testing.T) {
	for _, slow := range []bool{false, true} {
		s := web("v1", 1)
		s.Stateful = true
		w := serving(t, s)
		w.must(state.ReportHealth{ID: w.newest("web").ID, Unhealthy: "in recovery", Slow: slow})
		w.wants(w.round())
		w.now = w.now.Add(24 * time.Hour)
		w.wants(w.round())
		w.must(state.RestartService{Service: "web", By: "root"})
		w.wants(w.round(), "drain web-1 v1", "pending web: waiting for the previous instance to stop")
	}
}

func TestUnhealthyInstanceDrainsBeforeMovingInstance(t *testing.T) {
	w := newWorld(t, web("v1", 3))
	w.host("b")
	w.round()
	w.ready()
	var onA, onB []state.Instance
	for i := range w.Of("web") {
		if i.Host == "a" {
			onA = append(onA, i)
		} else {
			onB = append(onB, i)
		}
	}
	if len(onA) != 2 || len(onB) != 1 {
		t.Fatalf("they are on %s", w.spread())
	}
	w.must(state.Fail{ID: onA[1].ID, Reason: "exit 1"}, state.DrainHost{Name: "b"}, state.Hold{Service: "web", Count: new(1)})
	w.makeUnhealthy(onA[0].Name)
	w.round()
	if i, _ := w.Instances.Get(onB[0].ID); i.Phase != state.Ready {
		t.Errorf("the only healthy instance is %s", i.Phase)
	}
}

func TestRollbackIfAllNewInstancesAreUnhealthy(t *testing.T) {
	w := healthy(t, web("v1", 2))
	w.release(web("v2", 2))
	for range 2 {
		w.round()
		w.ready()
	}
	w.round()
	w.gone()
	w.now = w.now.Add(time.Minute)
	// No old instance is left, and the release is still being monitored.
	w.makeUnhealthy("web-2", "web-3", "web-1")
	said := strings.Join(w.round(), "; ")
	if !strings.Contains(said, "state.Fail") {
		t.Fatalf("the unhealthy instances of a release are not given up: %s", said)
	}
	w.wants(w.round()[:1], "state.RollBack")
}

// Health checks alone never take a service below half of its desired count,
// whichever instances fail and however often.
func TestHealthChecksAloneNeverTakeMoreThanHalf(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		want := rapid.IntRange(2, 9).Draw(rt, "instances")
		w := serving(t, web("v1", want))
		for range rapid.IntRange(1, 30).Draw(rt, "steps") {
			for id, i := range w.Instances.All() {
				if i.Phase != state.Ready {
					continue
				}
				switch rapid.IntRange(0, 3).Draw(rt, "health of "+i.Name) {
				case 0:
					w.must(state.ReportHealth{ID: id, Unhealthy: "no answer"})
				case 1:
					w.must(state.ReportHealth{ID: id})
				}
			}
			w.round()
			routed := 0
			for i := range w.Of("web") {
				if i.Phase == state.Ready {
					routed++
				}
			}
			if 2*routed < want-1 {
				rt.Fatalf("only %d of %d serve", routed, want)
			}
			if rapid.Bool().Draw(rt, "new ones start") {
				w.ready()
			}
			w.gone()
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 90).Draw(rt, "seconds")) * time.Second)
		}
	})
}
