package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func (w *world) reserves() (n int) {
	for i := range w.Instances.Values() {
		if i.Reserve {
			n++
		}
	}
	return n
}

// replaceAll runs a release until web is in its monitor period.
func (v *visited) replaceAll(services ...state.Service) {
	v.t.Helper()
	v.release(services...)
	for range 100 {
		v.step()
		if p, _ := v.Progress.Get("web"); p.Stage == state.StageMonitoring {
			return
		}
	}
	v.t.Fatal("web is not replaced")
}

// wantServing checks that web has only ready instances of one definition, placed before a time.
func (v *visited) wantServing(hash string, want int, before time.Time) {
	v.t.Helper()
	for i := range v.Of("web") {
		if i.Phase != state.Ready || i.Revision != hash || !i.PlacedAt.Before(before) {
			v.t.Errorf("%s of %s is %s, placed at %s", i.Name, i.Revision, i.Phase, i.PlacedAt)
		}
	}
	if got := v.Working("web"); got != want {
		v.t.Errorf("%d instances work, want %d", got, want)
	}
}

func TestRollbackIsAChangeOfRoutes(t *testing.T) {
	for _, global := range []bool{false, true} {
		old, next := shop("web", "v1", 3), shop("web", "v2", 3)
		old.Global, next.Global = global, global
		for name, undo := range map[string]func(*visited){
			"rollback": func(v *visited) { v.must(state.RollBack{Revision: v.Spec.Revision, To: v.Rollout.Good}) },
			"pause":    func(v *visited) { v.must(state.PauseRollout{Revision: v.Spec.Revision}) },
			"revert":   func(v *visited) { v.release(old) },
		} {
			t.Run(name, func(t *testing.T) {
				v := visit(t, 1, old)
				began, count := v.now, v.Working("web")
				v.replaceAll(next)
				undo(v)
				v.step()
				v.wantServing("v1", count, began)
			})
		}
	}
}

func TestReserveDelaysNoRelease(t *testing.T) {
	for name, tc := range map[string]struct {
		edit func(*state.Service)
		want int
	}{
		"room for all":  {func(*state.Service) {}, 4},
		"room for six":  {func(s *state.Service) { s.Container.Resources.MemoryLimit = 1300 << 20 }, 2},
		"room for five": {func(s *state.Service) { s.Container.Resources.MemoryLimit = 1500 << 20 }, 1},
		"five per host": {func(s *state.Service) { s.Placement.MaxPerHost = 5 }, 1},
		"stop-first":    {func(s *state.Service) { s.Update.StopFirst = true }, 0},
	} {
		var ended []time.Time
		for ignore, want := range map[bool]int{false: tc.want, true: 0} {
			old, next := shop("web", "v1", 4), shop("web", "v2", 4)
			tc.edit(&old)
			tc.edit(&next)
			next.Ingress.Health.IgnoreErrors = ignore
			v := visit(t, 1, old)
			if v.replaceAll(next); v.reserves() != want {
				t.Errorf("%s, ignore_errors %v: %d reserves, want %d", name, ignore, v.reserves(), want)
			}
			for n := 0; n < 60 && v.Rollout.Active(); n++ {
				v.step()
			}
			v.wantServing("v2", 4, v.now)
			ended = append(ended, v.now)
		}
		if !ended[0].Equal(ended[1]) {
			t.Errorf("%s: the releases end at %v", name, ended)
		}
	}
}

func TestReserveGivesWay(t *testing.T) {
	site := func(hash string) state.Service {
		s := shop("web", hash, 2)
		s.Container.Resources.MemoryLimit = 2 << 30
		return s
	}
	for name, tc := range map[string]struct {
		cmd  state.Command
		view plan.View
		want int
	}{
		"nothing":      {want: 2},
		"scale-out":    {cmd: state.Hold{Service: "web", Count: new(3)}, want: 1},
		"stop":         {cmd: state.StopService{Service: "web", By: "root"}},
		"lost host":    {cmd: state.LoseHost{Name: "a"}},
		"stall":        {cmd: state.StallRollout{Revision: 3}},
		"next release": {cmd: state.SetSpec{Base: 3, By: "root", Spec: state.Spec{Hash: "3", Services: map[string]state.Service{"web": site("v3")}}}},
		"used memory":  {view: plan.View{Hosts: map[string]plan.HostUse{"a": {Memory: .9}}}},
		"connections":  {view: plan.View{Connections: []plan.ConnectionUsage{{Limit: 45, PerInstance: map[string]int{"web": 10}}}}, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			v := visit(t, 1, site("v1"))
			if v.replaceAll(site("v2")); tc.cmd != nil {
				v.must(tc.cmd)
			}
			tc.view.Now, tc.view.Cluster = v.now, v.Cluster
			for _, s := range plan.Round(tc.view).Steps {
				declared(t, s)
				v.must(s.Command)
			}
			if got := v.reserves(); got != tc.want {
				t.Errorf("%d reserves, want %d", got, tc.want)
			}
		})
	}
}
