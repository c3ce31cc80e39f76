package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// requests returns n requests from the given number of clients. The first
// failing clients get status, and the others get 200.
func requests(n, clients, failing, status int) (c accesslog.Counts) {
	for i := range n {
		client := i % clients
		a := accesslog.Attempt{Status: 200, Client: accesslog.ClientOf(fmt.Appendf(nil, "10.0.0.%d", client))}
		if client < failing {
			a.Status = status
		}
		c.Add(a)
	}
	return c
}

func TestPassiveHealthCheck(t *testing.T) {
	const replaced, reported = "replaced", "reported"
	for _, tc := range []struct {
		name       string
		symptom    state.Symptom
		lasted     time.Duration
		traffic    accesslog.Counts
		want, says string
	}{
		{name: "no test has failed", symptom: state.SymptomErrors},
		{name: "it may recover", symptom: state.SymptomErrors, lasted: 10 * time.Second, want: reported, says: "nginx avoids web-1, which fails"},
		{name: "errors", symptom: state.SymptomErrors, lasted: 22 * time.Second, want: replaced, says: "has not recovered within 22s"},
		{name: "hangs", symptom: state.SymptomHangs, lasted: 22 * time.Second, want: replaced, says: "does not respond"},
		{name: "it may warm up", symptom: state.SymptomSlow, lasted: 22 * time.Second, want: reported, says: "far slower"},
		{name: "slow", symptom: state.SymptomSlow, lasted: time.Minute, want: replaced, says: "far slower"},
		{name: "it serves other hosts", symptom: state.SymptomErrors, lasted: time.Hour, traffic: requests(100, 100, 1, 502), want: reported},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := serving(t, public("v1", 3))
			v := w.avoidingFirst(tc.symptom, tc.lasted)
			v.Traffic = w.traffic(map[string]accesslog.Counts{"web-1": tc.traffic})
			w.steps(v)
			got, said := "", w.last(state.EventInstanceAvoided)
			if said != "" {
				got = reported
			}
			if s := w.last(state.EventInstanceDraining); s != "" {
				got, said = replaced, s
			}
			if got != tc.want || !strings.Contains(said, tc.says) {
				t.Errorf("%s: %q; want %s: %q", got, said, tc.want, tc.says)
			}
			if f, failed := w.Failures.Get("web"); failed {
				t.Errorf("evidence from clients counts as a failure of the service: %+v", f)
			}
		})
	}
}

func TestSlowInstanceStaysWhileALostHostMayOverloadIt(t *testing.T) {
	for symptom, whileLost := range map[state.Symptom]bool{state.SymptomErrors: true, state.SymptomSlow: false, state.SymptomHangs: false} {
		w := serving(t, public("v1", 3))
		isReplaced := func() bool {
			w.steps(w.avoidingFirst(symptom, time.Hour))
			return strings.Contains(w.last(state.EventInstanceDraining), "has not recovered")
		}
		w.host("b")
		w.must(state.LoseHost{Name: "b"})
		if got := isReplaced(); got != whileLost {
			t.Errorf("%s: replaced while a host is lost: %v", symptom, got)
		}
		w.must(state.HostReturned{Name: "b"}, state.DrainHost{Name: "b"})
		if got := isReplaced(); got != whileLost {
			t.Errorf("%s: replaced as the host returns: %v", symptom, got)
		}
		if w.now = w.now.Add(time.Minute); !isReplaced() {
			t.Errorf("%s: it is never replaced", symptom)
		}
	}
}

func TestDeadHostDoesNotKeepAHungInstance(t *testing.T) {
	w := serving(t, public("v1", 3))
	w.host("b")
	w.must(state.LoseHost{Name: "b"})
	w.now = w.now.Add(time.Hour)
	w.steps(w.avoidingFirst(state.SymptomHangs, time.Hour))
	if got := w.last(state.EventInstanceDraining); !strings.Contains(got, "has not recovered") {
		t.Errorf("the last drain is %q", got)
	}
}

func TestLostPoolMachineKeepsOnlyAnInternalInstance(t *testing.T) {
	for _, isInternal := range []bool{false, true} {
		s := public("v1", 3)
		if isInternal {
			s.Ingress.Internal = &lbconfig.Internal{}
		}
		w := serving(t, s)
		w.host("b")
		w.must(state.LoseHost{Name: "b"})
		w.Machines = w.Machines.Put("b", state.Machine{Name: "b", Phase: state.MachineJoined, PhaseAt: w.now})
		w.now = w.now.Add(5 * time.Minute)
		w.steps(w.avoidingFirst(state.SymptomHangs, 5*time.Minute))
		if got := w.last(state.EventInstanceDraining); strings.Contains(got, "has not recovered") == isInternal {
			t.Errorf("internal: %v; the last drain is %q", isInternal, got)
		}
	}
}

// avoidingFirst returns a view in which nginx avoids the first ready instance.
func (w *world) avoidingFirst(symptom state.Symptom, lasted time.Duration) plan.View {
	for i := range w.Instances.Values() {
		if i.Phase == state.Ready {
			return plan.View{Avoided: map[string]state.Avoidance{i.ID: {Symptom: symptom, Hurt: 5, Lasted: lasted}}}
		}
	}
	return plan.View{}
}

// traffic rekeys counts from instance name to instance ID.
func (w *world) traffic(byName map[string]accesslog.Counts) map[string]accesslog.Counts {
	byID := map[string]accesslog.Counts{}
	for i := range w.Instances.Values() {
		if c, ok := byName[i.Name]; ok {
			byID[i.ID] = c
		}
	}
	return byID
}

// Client errors cause at most one replacement per minute.
func TestPassiveHealthCheckReplacesOneInstanceAtATime(t *testing.T) {
	w := serving(t, public("v1", 4))
	drained := 0
	for range 60 {
		for _, step := range w.steps(w.avoidingFirst(state.SymptomErrors, 22*time.Second)) {
			if strings.HasPrefix(step, "drain") {
				drained++
			}
		}
		w.ready()
		w.gone()
		w.now = w.now.Add(5 * time.Second)
	}
	if drained < 2 || drained > 5 {
		t.Errorf("%d instances were replaced within 5 minutes, want one a minute", drained)
	}
}

func TestAvoidanceOutlastsAnElection(t *testing.T) {
	w := serving(t, public("v1", 3))
	w.wants(w.steps(w.avoidingFirst(state.SymptomErrors, time.Second)), "state.ReportAvoidance")
	w.wants(w.steps(w.avoidingFirst(state.SymptomErrors, 4*time.Second)))
	w.wants(w.steps(plan.View{}))
	w.wants(w.steps(plan.View{Avoided: map[string]state.Avoidance{}}), "state.ReportAvoidance")
	if got := w.last(state.EventInstanceReadmitted); got != "nginx no longer avoids web-1" {
		t.Errorf("the event is %q", got)
	}
}

func TestCanaryAloneGetsNoStableInstanceReplaced(t *testing.T) {
	for failing, wantReplaced := range map[int]bool{1: true, 2: false} {
		w := serving(t, public("v1", 2))
		w.startCanary(0.5, public("v2", 2))
		w.spin(2, time.Minute)
		v := plan.View{Avoided: map[string]state.Avoidance{}}
		for _, lasted := range []time.Duration{10 * time.Second, time.Minute} {
			for _, i := range slices.Collect(w.Replicas("web"))[:failing] {
				v.Avoided[i.ID] = state.Avoidance{Symptom: state.SymptomErrors, Hurt: 5, Lasted: lasted}
			}
			w.steps(v)
		}
		if said := w.last(state.EventInstanceDraining); (said != "") != wantReplaced {
			t.Errorf("with %d of 2 stable instances failing: %q", failing, said)
		}
	}
}
