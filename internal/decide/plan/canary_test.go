package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// public returns the service web with an ingress.
func public(hash string, replicas int) state.Service {
	s := web(hash, replicas)
	s.Ingress = &lbconfig.Ingress{Hosts: []string{"_"}, Port: 80}
	return s
}

// startCanary starts a canary of the given services.
func (w *world) startCanary(share float64, services ...state.Service) {
	w.t.Helper()
	s := state.Spec{Hash: fmt.Sprint(services), Services: map[string]state.Service{}}
	for _, service := range services {
		s.Services[service.Name] = service
	}
	w.must(state.StartCanary{Spec: s, Base: w.Spec.Revision, Share: share, By: "a test"})
}

// steps runs a round with the given traffic, commits it, and returns the steps.
func (w *world) steps(v plan.View) []string {
	w.t.Helper()
	v.Now, v.Cluster = w.now, w.Cluster
	v.Frames = func(string) []autoscale.Frame { return nil }
	var said []string
	for _, s := range plan.Round(v).Steps {
		declared(w.t, s)
		said = append(said, w.say(s.Command))
		w.must(s.Command)
	}
	return said
}

func TestCanaryRunsAlongsideStableInstances(t *testing.T) {
	w := healthy(t, public("v1", 10))
	w.startCanary(.1, public("v2", 10))
	// One canary would get 10% of the requests, and each stable instance only 9%.
	w.wants(w.round(), "place canary web-11 v2 on a", "place canary web-12 v2 on a")
	w.wants(w.round())
	w.ready()
	w.wants(w.round())
	// The active revision is planned as if there were no canary.
	w.must(state.Hold{Service: "web", Count: new(20)})
	said := w.round()
	if len(said) != 11 || said[9] != "place web-22 v1 on a" || said[10] != "place canary web-23 v2 on a" {
		t.Errorf("it grows by %q", said)
	}
}

func TestAPromotedCanaryIsRolledOut(t *testing.T) {
	w := healthy(t, public("v1", 3))
	w.startCanary(.1, public("v2", 3))
	w.round()
	w.ready()
	w.must(state.Promote{Canary: w.Canary.ID, By: "a test"})
	// The canary's instance becomes the first of the release.
	w.wants(w.round(), "drain web-3 v1", "place web-5 v2 on a")
}

func TestTheInstancesOfAnAbortedCanaryLeave(t *testing.T) {
	w := healthy(t, public("v1", 3))
	w.startCanary(.1, public("v2", 3))
	w.round()
	w.ready()
	w.must(state.EndCanary{Canary: w.Canary.ID, Why: "by a test"})
	w.wants(w.round(), "drain web-4 v2")
	w.gone()
	w.wants(w.round())
}

func TestACanaryThatIsWorseIsTakenOut(t *testing.T) {
	w := healthy(t, public("v1", 3))
	w.startCanary(.1, public("v2", 3))
	w.round()
	w.ready()
	trial := plan.Trial{Stable: counted(450, 0, 0), Canary: counted(50, 0, 0)}
	w.wants(w.steps(plan.View{Trials: map[string]plan.Trial{"web": trial}}))
	trial.Canary = counted(60, 10, 0)
	w.wants(w.steps(plan.View{Trials: map[string]plan.Trial{"web": trial}}), "state.EndCanary", "drain web-4 v2")
	if k := w.Canary; k.State != state.CanaryFailed || !strings.HasPrefix(k.Why, "web: 16.7% of 60 requests to the canary failed") {
		t.Errorf("it is %s: %s", k.State, k.Why)
	}
}

func TestUnhealthyCanaryIsAborted(t *testing.T) {
	w := healthy(t, public("v1", 3))
	w.startCanary(.1, public("v2", 3))
	w.round()
	w.ready()
	w.makeUnhealthy("web-4")
	w.wants(w.round(), "state.Fail")
	if w.Canary.State != state.CanaryFailed {
		t.Errorf("it is %s", w.Canary.State)
	}
}

func TestAHostIsDrainedOfItsCanaryToo(t *testing.T) {
	w := healthy(t, public("v1", 1))
	w.host("b")
	w.startCanary(.1, public("v2", 1))
	w.wants(w.round(), "place canary web-2 v2 on b")
	w.ready()
	w.must(state.DrainHost{Name: "b"})
	w.wants(w.round(), "drain web-2 v2", "place canary web-3 v2 on a")
}

func TestNoScaleInDuringCanary(t *testing.T) {
	s := public("v1", 4)
	s.Autoscale = &autoscale.Policy{Min: 1, Max: 8, Bands: autoscale.Bands{autoscale.CPU: {Above: .7, Below: .3}}}
	w := healthy(t, s)
	next := s
	next.Hash = "v2"
	w.startCanary(.1, next)
	w.now = w.now.Add(time.Hour)
	var frames []autoscale.Frame
	for n := range 600 {
		frames = append(frames, autoscale.Frame{At: w.now.Add(time.Duration(n-599) * time.Second), Counted: 4, Use: autoscale.Use{autoscale.CPU: .01}})
	}
	r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, Frames: func(string) []autoscale.Frame { return frames }})
	if d := r.Decisions["web"]; d.Changes() || d.Reason != autoscale.ReasonDeploying {
		t.Errorf("it goes from %d to %d: %s", d.From, d.To, d.Reason)
	}
}

func TestACanaryTakesNothingAway(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := healthy(t, public("v1", 3))
		w.host("b")
		next := 2
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			before := 0
			for i := range w.Replicas("web") {
				if i.Phase == state.Ready && i.Revision == w.Spec.Services["web"].Hash {
					before++
				}
			}
			w.round()
			after := 0
			for i := range w.Replicas("web") {
				if i.Phase == state.Ready && i.Revision == w.Spec.Services["web"].Hash {
					after++
				}
			}
			if after < min(before, 3) {
				rt.Fatalf("of %d ready instances %d are left", before, after)
			}
			switch rapid.IntRange(0, 6).Draw(rt, "happening") {
			case 0:
				if !w.Canary.Active() && w.Rollout.Revision == 0 {
					w.startCanary(float64(rapid.IntRange(1, 50).Draw(rt, "percent"))/100, public(fmt.Sprint("v", next), 3))
					next++
				}
			case 1:
				if w.Canary.Active() {
					w.must(state.EndCanary{Canary: w.Canary.ID, Why: "drawn"})
				}
			case 2:
				if w.Canary.Active() {
					w.must(state.Promote{Canary: w.Canary.ID, By: "drawn"})
				}
			case 3:
				for id, i := range w.Instances.All() {
					if i.Role == state.RoleCanary && i.Active() {
						w.must(state.Fail{ID: id, Reason: "drawn", Blameless: rapid.Bool().Draw(rt, "blameless")})
						break
					}
				}
			case 4:
				w.gone()
			default:
				w.ready()
			}
			w.now = w.now.Add(time.Duration(rapid.IntRange(0, 20).Draw(rt, "seconds")) * time.Second)
		}
		if w.Canary.Active() {
			w.must(state.EndCanary{Canary: w.Canary.ID, Why: "the end"})
		}
		w.settle(rt)
	})
}
