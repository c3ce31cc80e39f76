package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/state"
)

// avoider models an nginx that avoids a new instance after three errors in a row, tests it after 1, 4, 10,
// 22 and 46 seconds, and takes it back after one good response.
type avoider struct {
	streak   map[string]int
	since    map[string]time.Time
	avoided  map[string]state.Avoidance
	admitted map[string]accesslog.Counts
}

func newAvoider() avoider {
	return avoider{map[string]int{}, map[string]time.Time{}, map[string]state.Avoidance{}, map[string]accesslog.Counts{}}
}

// admit returns the part of one second's requests that reaches an instance.
func (v *visited) admit(i state.Instance, offered accesslog.Counts) accesslog.Counts {
	if v.avoided == nil || i.Revision == "v1" {
		return offered
	}
	c := accesslog.Counts{Buckets: make([]uint64, len(offered.Buckets))}
	for left := offered.Requests; left > 0; left-- {
		a, avoided := v.avoided[i.ID]
		lasted := v.now.Sub(v.since[i.ID])
		if avoided && lasted < min(3*a.Lasted+time.Second, 2*a.Lasted+2*time.Second, a.Lasted+30*time.Second) {
			v.divert(i.Service, float64(left))
			break
		}
		c.Requests++
		if v.rand.Uint64N(left) >= offered.Errors-c.Errors {
			v.streak[i.ID] = 0
			delete(v.avoided, i.ID)
			continue
		}
		c.Errors++
		if v.streak[i.ID]++; v.streak[i.ID] == 3 {
			v.since[i.ID], lasted = v.now, 0
		}
		if v.streak[i.ID] >= 3 {
			v.avoided[i.ID] = state.Avoidance{Symptom: state.SymptomErrors, Hurt: v.streak[i.ID], Lasted: lasted}
		}
	}
	c.Buckets[22] = offered.Buckets[22] * c.Requests / max(1, offered.Requests)
	c.Buckets[9] = c.Requests - c.Buckets[22]
	v.admitted[i.ID] = c
	return c
}

// divert sends the requests that an avoided instance does not get to an old instance, which may be in reserve.
func (v *visited) divert(service string, requests float64) {
	for i := range v.Of(service) {
		if i.Revision != "v1" {
			continue
		}
		errors := v.behave(i).errors
		c := accesslog.Counts{Errors: v.poisson(requests * errors)}
		if c.Requests = c.Errors + v.poisson(requests*(1-errors)); c.Requests > 0 {
			v.record(service, plan.Second{At: v.now, Definition: i.Revision, Counts: c})
		}
		return
	}
}

func TestAvoidedReleaseFails(t *testing.T) {
	for _, errors := range []float64{1, .5} {
		for seed := range 30 {
			replicas := 1 + seed%3
			v := visit(t, uint64(seed), shop("web", "v1", replicas))
			v.serve(30)
			began := v.now
			v.avoider, v.behave = newAvoider(), v.ifNew(3600, behavior{errors: errors})
			if got, _ := v.deploy(shop("web", "v2", replicas)); got != state.ReleaseFailed {
				t.Fatalf("error rate %v, seed %d: the release is %s", errors, seed, got)
			}
			v.wantServing("v1", replicas, began)
		}
	}
}

func TestSickInstanceOfGoodReleaseIsReplaced(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 3))
	v.rate, v.avoider = 200, newAvoider()
	v.serve(30)
	sick := ""
	v.behave = func(i state.Instance) (b behavior) {
		if sick == "" && i.Slot == 5 {
			sick = i.ID
		}
		if i.ID == sick {
			b.errors = 1
		}
		return b
	}
	got, why := v.deploy(shop("web", "v2", 3))
	if _, exists := v.Instances.Get(sick); got != state.ReleaseHealthy || exists || sick == "" {
		t.Errorf("the release is %s (%s); %q exists: %v", got, why, sick, exists)
	}
}

func TestAvoidanceAsEvidence(t *testing.T) {
	for name, tc := range map[string]struct {
		symptom       state.Symptom
		lasted        time.Duration
		quiet, outage bool
		want          state.ReleaseState
	}{
		"hangs":            {state.SymptomHangs, 10, false, false, state.ReleaseFailed},
		"not tested again": {state.SymptomHangs, 4, false, false, state.ReleaseRolling},
		"gone quiet":       {state.SymptomErrors, 1, true, false, state.ReleaseHealthy},
		"warming up":       {state.SymptomSlow, 46, false, false, state.ReleaseRolling},
		"stays slow":       {state.SymptomSlow, 70, false, false, state.ReleaseFailed},
		"database is down": {state.SymptomErrors, 22, false, true, state.ReleaseRolling},
	} {
		v := visit(t, 1, postgres("v1"), shop("web", "v1", 1))
		v.replaceAll(postgres("v1"), shop("web", "v2", 1))
		revision := v.Spec.Revision
		v.rate, v.avoider = 0, newAvoider()
		for i := range v.Instances.Values() {
			if i.Revision == "v2" {
				v.avoided[i.ID] = state.Avoidance{Symptom: tc.symptom, Hurt: 5, Lasted: tc.lasted * time.Second}
			} else if i.Service == "db" && tc.outage {
				v.must(state.ReportHealth{ID: i.ID, Unhealthy: "no response"})
			}
		}
		for range 120 {
			if v.step(); !tc.quiet {
				v.record("web", plan.Second{At: v.now, Definition: "v1", Counts: accesslog.Counts{Requests: 5}})
			}
		}
		if got, why := v.stands(revision); got != tc.want || (got == state.ReleaseFailed && !strings.Contains(why, "nginx avoids web-2")) {
			t.Errorf("%s: the release is %s (%s), want %s", name, got, why, tc.want)
		}
	}
}

func TestAvoidedCanaryIsAborted(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 2))
	v.avoider, v.behave = newAvoider(), v.ifNew(3600, behavior{errors: 1})
	next := state.Spec{Hash: "next", Services: map[string]state.Service{"web": shop("web", "v2", 2)}}
	v.must(state.StartCanary{Spec: next, Base: v.Spec.Revision, Share: .1})
	for range 20 {
		v.step()
	}
	if v.Canary.Active() || !strings.Contains(v.Canary.Why, "nginx avoids web-3") {
		t.Errorf("the canary is %s: %s", v.Canary.State, v.Canary.Why)
	}
}

func TestFailedHostExplainsAvoidance(t *testing.T) {
	for name, tc := range map[string]struct {
		downUntil, failsUntil int
		fails                 bool
	}{
		"Docker is down":             {9999, 50, false},
		"the next test is not due":   {25, 24, false},
		"it fails after Docker does": {25, 50, true},
	} {
		v := visit(t, 1, shop("web", "v1", 1))
		v.replaceAll(shop("web", "v2", 1))
		end := v.now.Add(time.Minute)
		v.secondsUntil(func() bool { return v.Rollout.Back || v.now.After(end) }, func(second int, view *plan.View) bool {
			view.Avoided = v.avoidingFirst(state.SymptomErrors, time.Duration(min(second, tc.failsUntil))*time.Second).Avoided
			return dockerDownBetween(0, tc.downUntil)(second, view)
		})
		if v.Rollout.Back != tc.fails {
			t.Errorf("%s: rolled back: %v, want %v", name, v.Rollout.Back, tc.fails)
		}
	}
}

// Avoidance hides the errors of a new sidecar for as long as an old pair is left.
func TestAvoidedOwnerFailsItsSidecarsRelease(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 4), proxy("p1"))
	v.avoider = newAvoider()
	v.behave = func(owner state.Instance) behavior {
		if i, _ := v.SidecarIn(owner, "proxy"); i.Revision == "p2" {
			v.avoided[owner.ID] = state.Avoidance{Symptom: state.SymptomHangs, Hurt: 4, Lasted: v.age(owner)}
		}
		return behavior{}
	}
	is, why := v.deploy(shop("web", "v1", 4), proxy("p2"))
	if !v.Rollout.Back || !strings.Contains(why, "nginx avoids") || !slices.Contains(v.pairs(), "v1+p1") {
		t.Errorf("the release is %s (%s), and leaves %q", is, why, v.pairs())
	}
}

func TestAvoidanceStallsNoUnjudgedRelease(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 3))
	v.avoider, v.behave = newAvoider(), v.ifNew(3600, behavior{errors: 1})
	v.startup = 5 * time.Second
	next := shop("web", "v2", 3)
	next.Update.OnFailure = state.OnFailureContinue
	if got, why := v.deploy(next); got != state.ReleaseHealthy {
		t.Errorf("the release is %s (%s)", got, why)
	}
}
