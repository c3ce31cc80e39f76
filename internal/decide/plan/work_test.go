package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// workersOn returns a world with one ready instance per letter of hosts, oldest first. Hosts a and b share a zone.
func workersOn(t *testing.T, s state.Service, hosts string) *world {
	w := newWorld(t, s)
	for name, zone := range map[string]string{"a": "east", "b": "east", "c": "west"} {
		w.must(state.RegisterHost{Name: name, Address: name, CPUs: 4, Memory: 8 << 30, Format: state.Format, Labels: map[string]string{"zone": zone}})
	}
	for n, host := range hosts {
		w.now = w.now.Add(time.Second)
		w.must(state.Place{Service: s.Name, Slot: n + 1, Host: string(host), Revision: s.Hash})
		w.ready()
	}
	for range 2 {
		w.now = w.now.Add(time.Minute)
		for _, step := range w.planWith(nil, time.Time{}).Steps {
			if step.Pass != "replicas" {
				w.must(step.Command)
			}
		}
	}
	return w
}

// planWith plans a round in which work lists the instances' work by slot. Further instances have no sample.
func (w *world) planWith(work []plan.Work, due time.Time) plan.Result {
	v := plan.View{Now: w.now, Cluster: w.Cluster, Frames: func(string) []autoscale.Frame { return nil }, WorkDue: due}
	v.Work = map[string]plan.Work{}
	for id, i := range w.Instances.All() {
		if i.Slot <= len(work) {
			v.Work[id] = work[i.Slot-1]
		}
	}
	return plan.Round(v)
}

// drainedSlots returns the slots that a round drains.
func (w *world) drainedSlots(r plan.Result) (slots []int) {
	for _, s := range r.Steps {
		if drain, ok := s.Command.(state.Drain); ok {
			i, _ := w.Instances.Get(drain.ID)
			slots = append(slots, i.Slot)
		}
	}
	return slots
}

func TestScaleInRemovesTheInstanceWithTheLeastToLose(t *testing.T) {
	zones := func(s *state.Service) { s.Placement.Spread = []string{"zone"} }
	metric := func(shared bool) func(*state.Service) {
		return func(s *state.Service) { s.OwnMetric = &state.OwnMetric{Path: "/metrics", Shared: shared} }
	}
	for name, tc := range map[string]struct {
		hosts  string
		work   []plan.Work
		change func(*state.Service)
		want   int
	}{
		"the youngest of equals":           {"aa", []plan.Work{{}, {}}, nil, 2},
		"CPU":                              {"aa", []plan.Work{{}, {CPU: 0.9}}, nil, 1},
		"noise in CPU usage":               {"aa", []plan.Work{{CPU: 0.01}, {CPU: 0.02}}, nil, 2},
		"a WebSocket":                      {"ab", []plan.Work{{Sockets: 1}, {Sockets: 2}}, nil, 1},
		"a long poll":                      {"ab", []plan.Work{{Sockets: 2}, {Sockets: 2, InFlight: 1}}, nil, 1},
		"CPU against one more socket":      {"aa", []plan.Work{{Sockets: 2}, {Sockets: 1, CPU: 0.9}}, nil, 1},
		"sockets against a little CPU":     {"aa", []plan.Work{{Sockets: 10, CPU: 0.31}, {Sockets: 500, CPU: 0.29}}, nil, 1},
		"its own metric":                   {"aa", []plan.Work{{}, {Metric: 0.5}}, metric(false), 1},
		"a shared metric":                  {"aa", []plan.Work{{}, {Metric: 5}}, metric(true), 2},
		"a job that only waits":            {"aa", []plan.Work{{CPU: 0.5, Sockets: 9}, {Jobs: 1}}, nil, 1},
		"jobs come before the spread":      {"baa", []plan.Work{{}, {Jobs: 1}, {Jobs: 1}}, nil, 1},
		"the spread comes before load":     {"aab", []plan.Work{{CPU: 0.5}, {CPU: 0.9}, {}}, nil, 1},
		"zones come before load":           {"cab", []plan.Work{{}, {CPU: 0.5}, {CPU: 0.9}}, zones, 2},
		"all are busy":                     {"aa", []plan.Work{{Jobs: 1}, {Jobs: 4}}, nil, 1},
		"idle comes before unknown":        {"baa", []plan.Work{{}}, nil, 1},
		"unknown comes before a known job": {"aab", []plan.Work{{Jobs: 1}, {Jobs: 1}}, nil, 3},
	} {
		t.Run(name, func(t *testing.T) {
			s := web("v1", len(tc.hosts))
			if tc.change != nil {
				tc.change(&s)
			}
			w := workersOn(t, s, tc.hosts)
			s.Replicas--
			w.spec(s)
			if got := w.drainedSlots(w.planWith(tc.work, time.Time{})); !slices.Equal(got, []int{tc.want}) {
				t.Errorf("drained %v, want slot %d", got, tc.want)
			}
		})
	}
}

func TestNewLeaderWaitsBrieflyForSamples(t *testing.T) {
	w := workersOn(t, web("v1", 2), "ab")
	w.spec(web("v1", 1))
	due := w.now.Add(time.Second)
	if r := w.planWith(nil, due); len(w.drainedSlots(r)) > 0 || !r.Next.Equal(due) {
		t.Errorf("without samples, it drains %v and plans again at %s", w.drainedSlots(r), r.Next)
	}
	if got := w.drainedSlots(w.planWith([]plan.Work{{}, {Jobs: 1}}, due)); !slices.Equal(got, []int{1}) {
		t.Errorf("with all samples, it drains %v", got)
	}
	if got := w.drainedSlots(w.planWith(nil, w.now)); len(got) != 1 {
		t.Errorf("after the wait, it drains %v", got)
	}
}

func TestRolloutReplacesIdleInstancesFirst(t *testing.T) {
	next := web("v2", 2)
	next.Update.StopFirst = true
	w := workersOn(t, web("v1", 2), "ab")
	w.spec(next)
	if got := w.drainedSlots(w.planWith([]plan.Work{{Jobs: 1}, {}}, time.Time{})); !slices.Equal(got, []int{2}) {
		t.Errorf("stop-first drains %v", got)
	}

	w = workersOn(t, web("v1", 2), "ab")
	w.spec(web("v2", 2))
	w.round()
	w.ready()
	if got := w.drainedSlots(w.planWith([]plan.Work{{Jobs: 1}, {Jobs: 2}, {}}, time.Time{})); !slices.Equal(got, []int{1}) {
		t.Errorf("start-first drains %v, want the old instance with fewer jobs", got)
	}
}

func TestRebalancingMovesNoInstanceWithAJob(t *testing.T) {
	w := workersOn(t, web("v1", 2), "aa")
	moves := func(work ...plan.Work) bool {
		return slices.ContainsFunc(w.planWith(work, time.Time{}).Steps, func(s plan.Step) bool { _, ok := s.Command.(state.Place); return ok })
	}
	if busy, idle := moves(plan.Work{Jobs: 1}, plan.Work{Jobs: 1}), moves(plan.Work{}, plan.Work{Jobs: 1}); busy || !idle {
		t.Errorf("a move starts while both are busy: %v, and while one is idle: %v", busy, idle)
	}
}

func TestCleanExitsDoNotExtendTheUpdateDelay(t *testing.T) {
	next := web("v2", 3)
	next.Update.Delay = 30 * time.Second
	w := workersOn(t, web("v1", 3), "abc")
	w.must(state.SetSpec{By: "root", Base: w.Spec.Revision, Spec: state.Spec{Hash: "2", Services: map[string]state.Service{"web": next}}})
	began := w.now
	for ; w.Rollout.Active(); w.now = w.now.Add(time.Second) {
		if w.now.Sub(began) > 5*time.Minute {
			t.Fatalf("the release has not ended: %v", w.round())
		}
		for id, i := range w.Instances.All() {
			if uptime := w.now.Sub(i.PhaseAt); i.Revision == "v2" && i.Phase == state.Ready && uptime > 10*time.Second {
				w.must(state.ReportExit{ID: id, Uptime: uptime})
			}
		}
		w.round()
		w.ready()
		w.gone()
	}
	if took := w.now.Sub(began); took < 2*next.Update.Delay || w.Spec.Services["web"].Hash != "v2" {
		t.Errorf("%s is active after %s, want v2 after two delays", w.Spec.Services["web"].Hash, took)
	}
}

func TestOnlyRebalancingWaitsForJobs(t *testing.T) {
	wantDrain := func(what string, w *world, work []plan.Work, afterJobs bool) {
		for _, s := range w.planWith(work, time.Time{}).Steps {
			if drain, ok := s.Command.(state.Drain); ok && drain.AfterJobs == afterJobs {
				return
			}
		}
		t.Errorf("%s: no drain with AfterJobs %t", what, afterJobs)
	}
	busy := []plan.Work{{Jobs: 1}, {Jobs: 1}, {Jobs: 1}}
	s := web("v1", 2)
	wantDrain("a scale-in", workersOn(t, s, "aab"), busy, false)
	w := workersOn(t, s, "aa")
	w.round()
	w.ready()
	wantDrain("a move", w, busy, true)
	s.Update.StopFirst = true
	wantDrain("a move that stops first", workersOn(t, s, "aa"), nil, true)
}

func TestSiteWithAJobStaysAwake(t *testing.T) {
	w := newSleepWorld(t, "", idleSite("v1"))
	w.work = map[string]plan.Work{}
	for id := range w.Instances.All() {
		w.work[id] = plan.Work{Jobs: 1}
	}
	if w.after(idleTime); w.Asleep("web") {
		t.Fatal("the site fell asleep during a job")
	}
	w.work = nil
	w.after(time.Second)
	for i := range w.Instances.Values() {
		if !w.Asleep("web") || !i.AfterJobs {
			t.Errorf("want an optional drain after the job: %+v", i)
		}
	}
}
