package plan_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const previewLifetime = time.Hour

func previewOptions() state.ProjectOptions { return state.ProjectOptions{Expire: new(previewLifetime)} }

// sideSpec returns the spec of a side project with the given services, whose names it qualifies.
func sideSpec(project string, services ...state.Service) state.Spec {
	spec := state.Spec{Project: project, Hash: fmt.Sprint(services), Services: map[string]state.Service{}}
	for _, s := range services {
		s.Name, s.Project = state.Qualify(project, s.Name), project
		spec.Services[s.Name] = s
	}
	return spec
}

func (w *world) deployIn(project string, o state.ProjectOptions, services ...state.Service) {
	w.t.Helper()
	c := w.In(project)
	w.must(c.Scoped(state.SetSpec{Spec: sideSpec(project, services...), Base: c.Spec.Revision, By: "a test", Options: o}))
}

func (w *world) deployMain(services ...state.Service) {
	w.deployIn("", state.ProjectOptions{}, services...)
}

// sharedHost returns a settled cluster of one host with 8 GiB and no pool. It runs the main project's services,
// and previews pr-1, pr-2 and so on with one instance of 2 GiB each.
func sharedHost(t testing.TB, previews int, services ...state.Service) *poolWorld {
	w := &poolWorld{world: newWorld(t), stop: 3 * time.Second, frames: map[string][]autoscale.Frame{}}
	w.deployMain(services...)
	for n := range previews {
		w.deployIn(fmt.Sprint("pr-", n+1), previewOptions(), poolService("web", 1, 2))
	}
	w.edit = func(v *plan.View) {
		for name, room := range plan.RoomsOf(v.Cluster) {
			if room.Memory < 0 {
				t.Fatalf("host %s is overcommitted by %d MiB", name, -room.Memory>>20)
			}
		}
	}
	w.run(30)
	w.placed = 0
	return w
}

func (w *poolWorld) failAll(service string) {
	for i := range w.Of(service) {
		w.must(state.Fail{ID: i.ID, Reason: "exited"})
	}
}

func TestRolloutEvictsOnePreviewOnceForItsSurge(t *testing.T) {
	s := poolService("web", 2, 2)
	s.Update.Delay = 3 * time.Minute
	w := sharedHost(t, 2, s)
	for w.deployMain(revised(s)); w.Rollout.Active(); w.run(1) {
		if w.Working("web") < 2 || w.Working("pr-2.web") != 1 || w.Rollout.Stalled {
			t.Fatalf("web has %d instances and pr-2.web %d; pending: %v", w.Working("web"), w.Working("pr-2.web"), w.last.Pending)
		}
	}
	w.run(100)
	w.expectServing("pr-1.web", 0, 0)
	w.run(30)
	if w.expectServing("pr-1.web", 1, 0); w.placed != 3 {
		t.Errorf("%d instances were placed, want two of web and one of the preview", w.placed)
	}
}

func TestLostHostEvictsPreviewsForAllReplacementsTogether(t *testing.T) {
	w := sharedHost(t, 4)
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.deployMain(poolService("web", 4, 2))
	w.run(30)
	if got := len(w.OnHost("b")); w.placed != 5 || got != 4 {
		t.Fatalf("%d placements, %d on b; want one preview to move so that web has a second host", w.placed, got)
	}
	w.must(state.LoseHost{Name: "b"})
	w.run(6)
	w.expectServing("web", 4, 0)
}

func TestPreviewsStayIfEvictionWouldNotHelp(t *testing.T) {
	w := sharedHost(t, 2, poolService("web", 1, 9))
	w.expectServing("pr-1.web", 1, 0)
	w.expectServing("pr-2.web", 1, 0)
}

func TestLargerDatabaseServesUntilPreviewsHaveLeft(t *testing.T) {
	for name, image := range map[string]string{"resized": "db", "replaced": "db:2"} {
		t.Run(name, func(t *testing.T) {
			db := poolService("db", 1, 4)
			db.Stateful = true
			w := sharedHost(t, 2, db)
			db.Hash, db.Container.Image, db.Container.Resources.MemoryLimit = "v2", image, 6<<30
			w.deployMain(db)
			w.run(3)
			w.expectServing("db", 1, 0)
			w.run(10)
			w.expectServing("pr-2.web", 1, 0)
			if i := slices.Collect(w.Of("db"))[0]; i.Revision != "v2" || (w.placed == 0) != (name == "resized") {
				t.Errorf("db runs %s after %d placements", i.Revision, w.placed)
			}
		})
	}
}

func TestSideProjectTakesNoMemoryDuringBackoffOfMain(t *testing.T) {
	w := sharedHost(t, 0, poolService("web", 1, 6))
	w.deployIn("staging", state.ProjectOptions{}, poolService("large", 1, 4), poolService("small", 1, 1))
	w.stop = 0
	for range 5 {
		w.failAll("web")
		for n := 0; n < 60 && w.Working("web") == 0; n++ {
			w.run(1)
		}
		w.expectServing("web", 1, 0)
	}
	w.expectServing("staging.small", 1, 0)
}

func TestOnlyPermanentProjectsCountOnMemoryOfPreviews(t *testing.T) {
	w := sharedHost(t, 4)
	for project, want := range map[string]int{"": 0, "staging": 0, "pr-1": 1} {
		if short := plan.Short(w.In(project), sideSpec(project, poolService("api", 1, 4))); len(short) != want {
			t.Errorf("project %q is short of %v, want %d services", project, short, want)
		}
	}
}

func TestOnlyPermanentProjectsUseThePool(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2})
	w.deployIn("pr-1", previewOptions(), poolService("web", 10, 1))
	w.load["pr-1.web"] = 10
	w.run(120)
	w.expect(plan.PoolAtMin, 0)
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 2, 5))
	w.run(120)
	w.expect(plan.PoolNeeded, 1, "request no_room")
	w.expectServing("staging.web", 2, 1)
	w.expectServing("pr-1.web", 3, 0)
	w.must(state.RemoveProject{Project: "staging"})
	w.run(90)
	w.expect(plan.PoolAtMin, 0, "drain surplus")
}

func TestFailedReleaseRollsBackOnlyItsProject(t *testing.T) {
	w := sharedHost(t, 1, poolService("web", 1, 1))
	before := w.Spec.Revision
	w.deployMain(revised(poolService("web", 1, 1)))
	w.deployIn("pr-1", previewOptions(), revised(poolService("web", 1, 2)))
	w.run(1)
	w.failAll("pr-1.web")
	w.run(60)
	if s, _ := w.Service("pr-1.web"); s.Hash != "v1" || w.Spec.Revision != before+1 || w.Rollout.Revision != 0 {
		t.Errorf("the preview has %s, and the main project revision %d with rollout %+v", s.Hash, w.Spec.Revision, w.Rollout)
	}
}

func TestHungJobHoldsNeitherOtherProjectsNorItsRemoval(t *testing.T) {
	job := poolService("migrate", 1, 1)
	job.Job = &state.Job{}
	w := sharedHost(t, 0)
	w.deployIn("staging", state.ProjectOptions{}, job)
	w.run(2)
	w.deployMain(job)
	if w.run(2); w.placed != 2 {
		t.Fatalf("%d jobs were placed, want 2; pending: %v", w.placed, w.last.Pending)
	}
	w.must(state.RemoveProject{Project: "staging"})
	if w.run(5); w.ProjectActiveOn("staging", "a") || !plan.Migrating(w.Cluster) {
		t.Errorf("instances after the removal: %+v, want the main project's job", w.OnHost("a"))
	}
}

func TestPreviewExpiry(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for name, test := range map[string]struct {
		// jump passes without a round. skew is that of the host's clock.
		jump, skew, correction time.Duration
		// want is the time after the jump at which the preview is removed.
		want time.Duration
	}{
		"on time":                      {want: previewLifetime},
		"after downtime":               {jump: year, want: 15 * time.Minute},
		"the hosts' clocks are behind": {skew: -4 * time.Minute, want: previewLifetime + 4*time.Minute},
		"a jump is corrected":          {jump: year, correction: -year, want: previewLifetime},
		"the time is set forward":      {correction: year, want: previewLifetime},
	} {
		t.Run(name, func(t *testing.T) {
			w := sharedHost(t, 1)
			w.edit = func(v *plan.View) { v.Clocks = map[string]plan.Clock{"a": {Ahead: test.skew, Since: v.Now}} }
			w.now = w.now.Add(test.jump)
			if w.run(1); test.correction != 0 {
				w.must(state.CorrectTime{By: test.correction})
				w.now = w.Time
			}
			began := w.now
			for w.In("pr-1").Spec.Revision == 1 && w.now.Sub(began) < 2*previewLifetime {
				w.now = w.now.Add(20 * time.Second)
				w.run(1)
			}
			if got := w.now.Sub(began); (got - test.want).Abs() > time.Minute {
				t.Errorf("the preview lasted %s, want %s", got, test.want)
			}
		})
	}
}

// BenchmarkSleepingPreviews measures a round at rest. The leader runs about two rounds per second.
func BenchmarkSleepingPreviews(b *testing.B) {
	w, options := sharedHost(b, 0, poolService("web", 2, 1)), previewOptions()
	options.Idle = new(time.Minute)
	site, db := elastic(poolService("web", 1, 0), 4), poolService("db", 1, 0)
	db.Stateful = true
	for n := range 40 {
		site.Ingress = &lbconfig.Ingress{Hosts: []string{fmt.Sprint("pr-", n, ".test")}}
		w.deployIn(fmt.Sprint("pr-", n), options, site, db, poolService("worker", 1, 0))
	}
	w.run(120)
	for name := range w.Projects.All() {
		w.must(state.SleepService{Service: name + ".web", Project: true})
	}
	w.run(20)
	v := w.measure()
	b.ReportAllocs()
	for b.Loop() {
		if r := plan.Round(v); len(r.Steps) != 0 || w.Instances.Len() != 2 {
			b.Fatalf("%d instances and the steps %+v at rest", w.Instances.Len(), r.Steps)
		}
	}
}

func TestProjectNamedLikeAnInstanceLeavesThatInstanceAlone(t *testing.T) {
	w := sharedHost(t, 0, poolService("web", 1, 1))
	w.deployIn("web-1", previewOptions(), poolService("api", 1, 1))
	if w.run(20); w.placed != 1 {
		t.Errorf("%d instances were placed, want only the preview's", w.placed)
	}
}

func TestSideProjectTakesNoMemoryDuringRebuild(t *testing.T) {
	w := &poolWorld{world: newWorld(t), frames: map[string][]autoscale.Frame{}}
	w.must(beginRebuild)
	db := backedUpIn("db", "postgres", volumeOf("db"))
	db.Container.Resources = state.Resources{MemoryLimit: 1 << 30}
	w.deployMain(db, poolService("web", 1, 5))
	w.deployIn("staging", state.ProjectOptions{}, poolService("large", 1, 4), poolService("small", 1, 1))
	w.run(10)
	w.endRecovery("db", "")
	w.run(20)
	w.expectServing("web", 1, 0)
	w.expectServing("staging.small", 1, 0)
}

func TestEvictionCountsSidecars(t *testing.T) {
	sidecar := func(owner string) state.Service {
		s := poolService("proxy", 1, 2)
		s.Container.Networks = []state.Attachment{{Network: "service:" + owner}}
		return s
	}
	w := sharedHost(t, 0)
	for _, project := range []string{"pr-1", "pr-2"} {
		w.deployIn(project, previewOptions(), poolService("web", 1, 2), sidecar(project+".web"))
	}
	w.run(30)
	w.deployMain(poolService("web", 1, 2), sidecar("web"))
	w.run(30)
	for service, want := range map[string]int{"web": 1, "proxy": 1, "pr-1.proxy": 0, "pr-2.web": 1, "pr-2.proxy": 1} {
		w.expectServing(service, want, 0)
	}
}
