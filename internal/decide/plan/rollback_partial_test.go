package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// withCache returns the sites, which depend on a stateful service, and that service.
func withCache(hash string, sites ...state.Service) []state.Service {
	cache := web(hash, 1)
	cache.Name, cache.Stateful = "cache", true
	all := []state.Service{cache}
	for _, s := range sites {
		s.DependsOn = append(s.DependsOn, state.Dependency{Service: "cache"})
		s.Update.Monitor = 2 * time.Minute
		all = append(all, s)
	}
	return all
}

// onceReplaced returns a behavior that the instances of v2 have from the moment that no old instance of their
// service is ready. An earlier failure would keep the old instances in service.
func (v *visited) onceReplaced(b behavior) func(state.Instance) behavior {
	replaced := map[string]bool{}
	return func(i state.Instance) behavior {
		if p, _ := v.Progress.Get(i.Service); p.Stage == state.StageMonitoring {
			replaced[i.Service] = true
		}
		if isV2(i) && replaced[i.Service] {
			return b
		}
		return behavior{}
	}
}

// withPassword gives the cache among the services a password.
func withPassword(password string, services []state.Service) []state.Service {
	services[0].Container.Command = []string{"redis-server", "--requirepass", password}
	return services
}

// failWithStayingCache plays a failed release whose cache cannot go back, and the following two minutes.
func (v *visited) failWithStayingCache(want state.ReleaseState, services ...state.Service) {
	v.t.Helper()
	v.staying = "cache"
	if got, why := v.deploy(services...); got != want {
		v.t.Fatalf("the release is %s: %s", got, why)
	}
	for range 150 {
		v.step()
	}
	if active, why := v.stands(v.Spec.Revision); want == state.ReleaseFailed && (active != state.ReleaseHealthy || v.Spec.Stays["cache"] == "") {
		v.t.Errorf("the rollback is %s (%s), and %v stay", active, why, v.Spec.Stays)
	}
}

// wantOnly checks that a service has only ready instances of one definition.
func (v *visited) wantOnly(service, hash string, want int) {
	v.t.Helper()
	for i := range v.Of(service) {
		if i.Phase != state.Ready || i.Revision != hash {
			v.t.Errorf("%s of %s is %s, want a ready instance of %s", i.Name, i.Revision, i.Phase, hash)
		}
	}
	if got := v.Working(service); got != want {
		v.t.Errorf("%d instances of %s work, want %d", got, service, want)
	}
}

func TestBrokenSiteGoesBackWithoutItsCache(t *testing.T) {
	for name, tc := range map[string]struct {
		new  behavior
		edit func(*state.Service)
		// avoids adds nginx's avoidance, and keepsOld expects that no old instance is replaced.
		avoids, keepsOld bool
	}{
		"avoided":               {new: behavior{errors: 1}, avoids: true, keepsOld: true},
		"in and out of service": {new: behavior{errors: .5}, avoids: true, keepsOld: true},
		"every page fails":      {new: behavior{errors: 1}, keepsOld: true},
		"a third fail":          {new: behavior{errors: .33}, keepsOld: true},
		"far slower":            {new: behavior{slow: .8}, keepsOld: true},
		"stop-first":            {new: behavior{errors: 1}, edit: func(s *state.Service) { s.Update.StopFirst = true }},
		"full host":             {new: behavior{errors: 1}, edit: func(s *state.Service) { s.Placement.MaxPerHost = s.Replicas + 1 }},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range 5 {
				replicas := 1 + seed%3
				old, next := shop("web", "v1", replicas), shop("web", "v2", replicas)
				if tc.edit != nil {
					tc.edit(&old)
					tc.edit(&next)
				}
				v := visit(t, uint64(seed), withCache("c1", old)...)
				v.serve(30)
				began := v.now
				if v.behave = v.onceReplaced(tc.new); seed >= 3 {
					v.behave = v.ifNew(3600, tc.new)
				}
				if tc.avoids {
					v.startAvoiding()
				}
				v.failWithStayingCache(state.ReleaseFailed, withCache("c2", next)...)
				v.wantOnly("cache", "c2", 1)
				if !tc.keepsOld {
					began = v.now
				}
				v.wantServing("v1", replicas, began)
			}
		})
	}
}

func TestRollbackPausesIfTheCacheHasANewPassword(t *testing.T) {
	v := visit(t, 1, withPassword("old", withCache("c1", shop("web", "v1", 2)))...)
	v.serve(30)
	v.behave = v.onceReplaced(behavior{errors: .3})
	v.failWithStayingCache(state.ReleasePaused, withPassword("new", withCache("c2", shop("web", "v2", 2)))...)
	v.wantOnly("web", "v2", 2)
}

func TestSiteWithBrokenRouteGoesBackWithoutItsCache(t *testing.T) {
	v := visit(t, 1, withCache("c1", shop("web", "v1", 2))...)
	checkout := v.ifNew(3600, behavior{errors: 1})
	// The route is so quiet that the old instances are in reserve before its first failure.
	v.browse(1, routeLoad{path: "/checkout", rate: .15, fails: func(i state.Instance) float64 { return checkout(i).errors }})
	for range 300 {
		v.step()
	}
	began := v.now
	v.failWithStayingCache(state.ReleaseFailed, withCache("c2", shop("web", "v2", 2))...)
	v.wantServing("v1", 2, began)
}

func TestAllSitesGoBackTogether(t *testing.T) {
	sites := func(hash string) []state.Service {
		return withCache("c"+hash, shop("admin", hash, 1), shop("blog", hash, 1), shop("web", hash, 2))
	}
	v := visit(t, 1, sites("v1")...)
	v.serve(30)
	fail := v.onceReplaced(behavior{errors: 1})
	v.behave = func(i state.Instance) behavior {
		if i.Service == "blog" {
			return behavior{}
		}
		return fail(i)
	}
	v.failWithStayingCache(state.ReleaseFailed, sites("v2")...)
	v.wantOnly("admin", "v1", 1)
	v.wantOnly("web", "v1", 2)
	v.wantOnly("blog", "v1", 1)
}

func TestServiceBehindProxyGoesBackWithoutItsCache(t *testing.T) {
	proxy := shop("proxy", "p1", 1)
	proxy.DependsOn = []state.Dependency{{Service: "web"}}
	v := visit(t, 1, append(withCache("c1"), proxy, web("v1", 2))...)
	v.serve(30)
	fail := v.onceReplaced(behavior{errors: 1})
	v.behave = func(state.Instance) (b behavior) {
		for i := range v.Of("web") {
			if i.Phase == state.Ready {
				b.errors += fail(i).errors / float64(v.Working("web"))
			}
		}
		return b
	}
	next := web("v2", 2)
	next.Update.Monitor = time.Minute
	v.failWithStayingCache(state.ReleaseFailed, append(withCache("c2"), proxy, next)...)
	v.wantOnly("web", "v1", 2)
}

func TestReserveReplacesUnhealthyInstanceOfPausedRelease(t *testing.T) {
	v := visit(t, 1, withPassword("old", withCache("c1", shop("web", "v1", 1)))...)
	began := v.now
	v.replaceAll(withPassword("new", withCache("c2", shop("web", "v2", 1)))...)
	for i := range v.Of("web") {
		if isV2(i) {
			v.must(state.ReportHealth{ID: i.ID, Unhealthy: "status 500"})
		}
	}
	v.must(state.PauseRollout{Revision: v.Spec.Revision})
	v.step()
	v.wantServing("v1", 1, began)
}

func TestPauseReturnsReservesUnlessThePasswordHasChanged(t *testing.T) {
	for password, want := range map[string]string{"old": "v1", "new": "v2"} {
		v := visit(t, 1, withPassword("old", withCache("c1", shop("web", "v1", 2)))...)
		v.replaceAll(withPassword(password, withCache("c2", shop("web", "v2", 2)))...)
		v.must(state.PauseRollout{Revision: v.Spec.Revision})
		for range 120 {
			v.step()
		}
		v.wantOnly("web", want, 2)
	}
}

// The cache needs the memory that the site frees.
func TestSiteGoesBackBeforeItsCache(t *testing.T) {
	services := func(version string, cache int64, replicas int) []state.Service {
		site := withMemory(web(version, replicas), 2)
		site.DependsOn = []state.Dependency{{Service: "db"}}
		return []state.Service{withMemory(statefulDB("d"+version), cache), site}
	}
	w := migrated(t, services("v1", 4, 1)...)
	good := w.Spec.Revision
	w.release(services("v2", 1, 3)...)
	w.converge()
	w.wantRunning("web", "v2:3")
	w.rollBack(good, false)
	w.converge()
	w.wantRunning("web", "v1:1")
	w.wantRunning("db", "dv1:1")
}

func TestRequestedPauseStartsNoOldInstance(t *testing.T) {
	site := func(hash string) state.Service {
		s := shop("web", hash, 1)
		s.Update.StopFirst, s.Update.OnFailure = true, state.OnFailurePause
		return s
	}
	v := visit(t, 1, withCache("c1", site("v1"))...)
	v.serve(30)
	v.behave = v.ifNew(3600, behavior{errors: 1})
	v.failWithStayingCache(state.ReleasePaused, withCache("c2", site("v2"))...)
	v.wantOnly("web", "v2", 1)
}

func TestPauseKeepsTheSiteThatHasTheCachesNewPort(t *testing.T) {
	onPort := func(port string, services []state.Service) []state.Service {
		services[0].Container.Command = []string{"redis-server", "--port", port}
		return services
	}
	v := visit(t, 1, onPort("6379", withCache("c1", shop("web", "v1", 2)))...)
	v.replaceAll(onPort("6380", withCache("c2", shop("web", "v2", 2)))...)
	v.must(state.PauseRollout{Revision: v.Spec.Revision})
	for range 120 {
		v.step()
	}
	v.wantOnly("web", "v2", 2)
}
