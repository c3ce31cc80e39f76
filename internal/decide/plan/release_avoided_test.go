package plan_test

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/ingress/avoid"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// avoider routes the requests by the daemon's rules for a sick instance, which TestRulesAgree compares with nginx's.
type avoider struct {
	tracker  *avoid.Tracker
	avoided  map[string]state.Avoidance
	admitted map[string]accesslog.Counts
}

func (v *visited) startAvoiding() {
	v.avoider = avoider{tracker: avoid.New(nil, slog.New(slog.DiscardHandler)), avoided: map[string]state.Avoidance{}}
	v.tracker.Now = func() time.Time { return v.now }
}

// shares maps the address of each instance that gets requests to its fraction of its site's requests.
func (v *visited) shares() map[string]float64 {
	var cfg lbconfig.Config
	for _, name := range slices.Sorted(maps.Keys(v.Spec.Services)) {
		s, site := v.Spec.Services[name], lbconfig.Site{Service: name}
		for i := range v.Of(name) {
			server := lbconfig.Server{Instance: i.Name, Address: i.Address, Weight: 1}
			server.Trial = i.Revision == s.Hash && v.Rollout.Active()
			if i.Reserve {
				site.Reserve = append(site.Reserve, server)
			} else if i.Phase == state.Ready && i.Address != "" {
				site.Servers = append(site.Servers, server)
			}
		}
		cfg.Sites = append(cfg.Sites, site)
	}
	all := map[string]float64{}
	for _, site := range v.tracker.Adjust(cfg).Sites {
		total := 0
		for _, s := range site.Servers {
			total += s.Weight
		}
		for _, s := range site.Servers {
			all[s.Address] = float64(s.Weight) / float64(total)
		}
	}
	return all
}

func TestAvoidedReleaseFails(t *testing.T) {
	for _, errors := range []float64{1, .5} {
		for seed := range 30 {
			replicas := 1 + seed%3
			v := visit(t, uint64(seed), shop("web", "v1", replicas))
			v.serve(30)
			began := v.now
			v.startAvoiding()
			v.behave = v.ifNew(3600, behavior{errors: errors})
			if got, _ := v.deploy(shop("web", "v2", replicas)); got != state.ReleaseFailed {
				t.Fatalf("error rate %v, seed %d: the release is %s", errors, seed, got)
			}
			v.wantServing("v1", replicas, began)
		}
	}
}

func TestSickInstanceOfGoodReleaseIsReplaced(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 3))
	v.rate = 200
	v.startAvoiding()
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
		v.rate, v.avoided = 0, map[string]state.Avoidance{}
		for i := range v.Instances.Values() {
			if i.Revision == "v2" {
				v.avoided[i.ID] = state.Avoidance{Symptom: tc.symptom, Hurt: 5, Lasted: tc.lasted * time.Second}
			} else if i.Service == "db" && tc.outage {
				v.must(state.ReportHealth{ID: i.ID, Unhealthy: "no response"})
			}
		}
		for range 120 {
			if v.step(); !tc.quiet {
				v.record("web", plan.Second{At: v.now, Definition: "v1", Requests: 5})
			}
		}
		if got, why := v.stands(revision); got != tc.want || (got == state.ReleaseFailed && !strings.Contains(why, "nginx avoids web-2")) {
			t.Errorf("%s: the release is %s (%s), want %s", name, got, why, tc.want)
		}
	}
}

func TestAvoidedCanaryIsAborted(t *testing.T) {
	v := visit(t, 1, shop("web", "v1", 2))
	v.startAvoiding()
	v.behave = v.ifNew(3600, behavior{errors: 1})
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
	v.avoided = map[string]state.Avoidance{}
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
	v.startAvoiding()
	v.behave = v.ifNew(3600, behavior{errors: 1})
	v.startup = 5 * time.Second
	next := shop("web", "v2", 3)
	next.Update.OnFailure = state.OnFailureContinue
	if got, why := v.deploy(next); got != state.ReleaseHealthy {
		t.Errorf("the release is %s (%s)", got, why)
	}
}
