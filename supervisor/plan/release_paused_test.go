package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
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

// failWithoutRollback plays a release whose rollback the version check rejects, and two minutes of its pause.
func (v *visited) failWithoutRollback(services ...state.Service) {
	v.t.Helper()
	v.rejectsRollbacks = true
	if got, why := v.deploy(services...); got != state.ReleasePaused {
		v.t.Fatalf("the release is %s: %s", got, why)
	}
	for range 120 {
		v.step()
	}
	if !v.Rollout.Paused {
		v.t.Error("the pause has ended")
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

func TestBrokenSiteGoesBackAlone(t *testing.T) {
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
				v.failWithoutRollback(withCache("c2", next)...)
				v.wantOnly("cache", "c2", 1)
				if !tc.keepsOld {
					began = v.now
				}
				v.wantServing("v1", replicas, began)
			}
		})
	}
}

// The old instances might not work with the new cache.
func TestBurstOfErrorsBeforePauseTakesNothingBack(t *testing.T) {
	v := visit(t, 1, withCache("c1", shop("web", "v1", 2))...)
	v.serve(30)
	v.replaceAll(withCache("c2", shop("web", "v2", 2))...)
	end := v.now.Add(3 * time.Second)
	v.behave = func(i state.Instance) (b behavior) {
		if isV2(i) && v.now.Before(end) {
			b.errors = .3
		}
		return b
	}
	for second := range 60 {
		if second == 3 {
			v.must(state.PauseRollout{Revision: v.Spec.Revision})
		}
		v.step()
		for i := range v.Of("web") {
			if i.Phase == state.Ready && !isV2(i) {
				t.Fatalf("%s serves again after %d s", i.Name, second)
			}
		}
	}
}

func TestNewLeaderTakesBrokenSiteBack(t *testing.T) {
	site := func(hash string) state.Service {
		s := shop("web", hash, 4)
		s.Placement.MaxPerHost = 5
		return s
	}
	v := visit(t, 1, withCache("c1", site("v1"))...)
	v.serve(30)
	v.behave, v.rejectsRollbacks = v.onceReplaced(behavior{errors: 1}), true
	v.deploy(withCache("c2", site("v2"))...)
	// The previous leader has returned one instance to service, and the new one has no responses from before.
	v.step()
	clear(v.seconds)
	for range 120 {
		v.step()
	}
	v.wantOnly("web", "v1", 4)
}

func TestSiteWithBrokenRouteGoesBackAlone(t *testing.T) {
	v := visit(t, 1, withCache("c1", shop("web", "v1", 2))...)
	checkout := v.ifNew(3600, behavior{errors: 1})
	// The route is so quiet that the old instances are in reserve before its first failure.
	v.browse(1, routeLoad{path: "/checkout", rate: .15, fails: func(i state.Instance) float64 { return checkout(i).errors }})
	for range 300 {
		v.step()
	}
	began := v.now
	v.failWithoutRollback(withCache("c2", shop("web", "v2", 2))...)
	v.wantServing("v1", 2, began)
}

func TestEveryBrokenSiteGoesBackAlone(t *testing.T) {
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
	v.failWithoutRollback(sites("v2")...)
	v.wantOnly("admin", "v1", 1)
	v.wantOnly("web", "v1", 2)
	v.wantOnly("blog", "v2", 1)
}

func TestServiceBehindProxyGoesBackAlone(t *testing.T) {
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
	v.failWithoutRollback(append(withCache("c2"), proxy, next)...)
	v.wantOnly("web", "v1", 2)
}

func TestReserveReplacesUnhealthyInstanceOfPausedRelease(t *testing.T) {
	v := visit(t, 1, withCache("c1", shop("web", "v1", 1))...)
	began := v.now
	v.replaceAll(withCache("c2", shop("web", "v2", 1))...)
	for i := range v.Of("web") {
		if isV2(i) {
			v.must(state.ReportHealth{ID: i.ID, Unhealthy: "status 500"})
		}
	}
	v.must(state.PauseRollout{Revision: v.Spec.Revision})
	v.step()
	v.wantServing("v1", 1, began)
}

// The release pauses for another reason, and its site works.
func TestWorkingSiteStaysInPausedRelease(t *testing.T) {
	newPassword := func(v *visited, i state.Instance) (b behavior) {
		for cache := range v.Of("cache") {
			if cache.Revision == "c2" && i.Revision == "v1" {
				b.errors = 1
			}
		}
		return b
	}
	for name, behave := range map[string]func(*visited, state.Instance) behavior{
		"no errors":        func(*visited, state.Instance) behavior { return behavior{} },
		"a new password":   newPassword,
		"without requests": func(v *visited, _ state.Instance) behavior { v.rate = 0; return behavior{} },
		"slow, with a new password": func(v *visited, i state.Instance) behavior {
			if p, _ := v.Progress.Get("web"); isV2(i) && p.Stage == state.StageMonitoring {
				return behavior{slow: 1}
			}
			return newPassword(v, i)
		},
		"a later outage": func(v *visited, _ state.Instance) (b behavior) {
			if r, _ := v.Releases.Get(state.ReleaseKey(v.Spec.Revision)); v.Rollout.Paused && v.now.Sub(r.Ended) > 10*time.Second {
				b.errors = 1
			}
			return b
		},
	} {
		t.Run(name, func(t *testing.T) {
			v := visit(t, 1, withCache("c1", shop("web", "v1", 2))...)
			v.serve(30)
			v.behave = func(i state.Instance) behavior { return behave(v, i) }
			v.replaceAll(withCache("c2", shop("web", "v2", 2))...)
			v.serve(3)
			v.must(state.PauseRollout{Revision: v.Spec.Revision})
			for range 120 {
				v.step()
			}
			v.wantOnly("web", "v2", 2)
		})
	}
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
	v.failWithoutRollback(withCache("c2", site("v2"))...)
	v.wantOnly("web", "v2", 1)
}
