package problems_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// deployed returns an observer of a cluster whose first revision has just been accepted.
// web depends on db.
func deployed(t *testing.T) *observer {
	o := &observer{t: t, watch: &problems.Watch{}, view: problems.View{Now: now, Cluster: state.New(), Host: "a", Connected: true}}
	o.commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	o.commit(state.SetSpec{By: "a test", Spec: state.Spec{Hash: "1", Services: map[string]state.Service{
		"db":  {Name: "db", Hash: "1", Replicas: 1},
		"web": {Name: "web", Hash: "1", Replicas: 1, DependsOn: []state.Dependency{{Service: "db"}}},
	}}})
	return o
}

func running(t *testing.T) *observer {
	o := deployed(t)
	o.commit(state.Observe{ID: o.place("db"), Phase: state.Ready}, state.Observe{ID: o.place("web"), Phase: state.Ready}, state.FinishRollout{Revision: 1})
	return o
}

func (o *observer) commit(cmds ...state.Command) {
	o.t.Helper()
	var errs []error
	o.view.Cluster, errs = state.Apply(o.view.Cluster, o.view.Cluster.Index+1, state.Proposal{At: o.view.Now, Commands: cmds})
	for _, err := range errs {
		if err != nil {
			o.t.Fatal(err)
		}
	}
}

func (o *observer) place(service string) (id string) {
	o.t.Helper()
	o.commit(state.Place{Service: service, Slot: 1, Host: "a", Revision: "1"})
	return state.InstanceID(service, 1, o.view.Cluster.Index)
}

func (o *observer) crash(service, reason string) {
	o.t.Helper()
	for i := range o.view.Cluster.Of(service) {
		o.commit(state.Fail{ID: i.ID, Reason: reason}, state.Gone{ID: i.ID})
	}
}

func (o *observer) find(id string) problems.Problem {
	o.t.Helper()
	all := problems.Find(o.view)
	n := slices.IndexFunc(all, func(p problems.Problem) bool { return p.Ref == id })
	if n < 0 {
		o.t.Fatalf("no %s in %+v", id, all)
	}
	return all[n]
}

func TestFirstStartRaisesNoAlert(t *testing.T) {
	o := deployed(t)
	o.view.Pending = map[string]string{"web": "waiting for db"}
	db := o.place("db")
	check(&o.view, problems.Check{Name: "database:db-1", Severity: state.SeverityError, Detail: "db-1 is assigned and has no address yet"})
	o.wants(2*time.Minute, "")
	o.view.Facts, o.view.Pending = nil, nil
	o.commit(state.Observe{ID: db, Phase: state.Ready})
	o.place("web")
	o.crash("web", "exit code 1")
	web := o.place("web")
	o.wants(time.Minute, "")
	o.commit(state.Observe{ID: web, Phase: state.Ready})
	o.wants(time.Minute, "")
	if n := o.view.Cluster.Onsets.Len(); n != 0 {
		t.Errorf("%d onsets are left", n)
	}
}

func TestFirstStartThatNeverEndsRaisesAnAlert(t *testing.T) {
	o := deployed(t)
	o.commit(state.Observe{ID: o.place("db"), Phase: state.Ready})
	o.view.Pending = map[string]string{"web": "no suitable host"}
	o.wants(6*time.Minute, "300 raised service_down service web")
}

func TestEndOfAHoldAtZeroIsAStart(t *testing.T) {
	for name, count := range map[string]*int{"released": nil, "raised": new(1)} {
		t.Run(name, func(t *testing.T) {
			o := running(t)
			o.commit(state.Hold{Service: "web", Count: new(0)})
			for i := range o.view.Cluster.Of("web") {
				o.commit(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
			}
			o.wants(10*time.Minute, "")
			o.commit(state.Hold{Service: "web", Count: count})
			o.place("web")
			o.wants(time.Minute, "")
		})
	}
}

func TestCrashLoopIsOneOutage(t *testing.T) {
	for name, readyFor := range map[string]time.Duration{"never ready": 0, "briefly ready": 30 * time.Second} {
		t.Run(name, func(t *testing.T) {
			o := running(t)
			for range 3 {
				o.crash("web", "exit code 1")
				o.place("web")
			}
			var said []string
			for range 6 {
				said = append(said, o.look(90*time.Second))
				if p := o.find("service_down service web"); !p.Since.Equal(now) {
					t.Fatalf("after %s, web is down since %s", o.view.Now.Sub(now), p.Since)
				}
				for i := range o.view.Cluster.Of("web") {
					if readyFor > 0 {
						o.commit(state.Observe{ID: i.ID, Phase: state.Ready})
					}
				}
				said = append(said, o.look(readyFor))
				o.crash("web", "not ready in time")
				o.place("web")
			}
			if got, want := strings.Join(said, ""), "0 raised crash_loop service web, 15 raised service_down service web"; got != want {
				t.Errorf("said %q, want %q", got, want)
			}
			if a, _ := o.view.Cluster.Alerts.Get("service_down service web"); !strings.Contains(a.Summary, "not ready in time") {
				t.Errorf("the alert keeps its first cause: %s", a.Summary)
			}
			for i := range o.view.Cluster.Of("web") {
				o.commit(state.Observe{ID: i.ID, Phase: state.Ready})
			}
			if o.look(3 * time.Minute); o.view.Cluster.Alerts.Len() != 0 {
				t.Errorf("alerts remain after the recovery: %+v", slices.Collect(o.view.Cluster.Alerts.Values()))
			}
		})
	}
}

func TestNewLeaderDoesNotRestartTheWait(t *testing.T) {
	o := running(t)
	facts(&o.view, func(f *problems.Facts) { f.Use.CPU = 1 })
	o.wants(9*time.Minute, "")
	o.watch, o.view.Facts = &problems.Watch{}, nil
	o.wants(20*time.Second, "")
	facts(&o.view, func(f *problems.Facts) { f.Use.CPU = 1 })
	o.wants(time.Minute, "600 raised host_cpu host a")
}

func TestAlertThatReturnsIsClearedSlowly(t *testing.T) {
	o := running(t)
	down := problems.Check{Name: "nginx", Severity: state.SeverityError}
	var said []string
	for range 4 {
		check(&o.view, down)
		said = append(said, o.look(20*time.Second))
		o.view.Facts = nil
		said = append(said, o.look(20*time.Second))
	}
	said = slices.DeleteFunc(append(said, o.look(time.Minute)), func(s string) bool { return s == "" })
	want := []string{"5 raised nginx_down host a", "29 cleared nginx_down host a", "45 raised nginx_down host a", "199 cleared nginx_down host a"}
	if diff := cmp.Diff(want, said); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if events := o.view.Cluster.EventsAfter(o.view.Cluster.LastEvent - 1); events[0].Duration != 99*time.Second {
		t.Errorf("the problem lasted %s, want 99s", events[0].Duration)
	}
}

func TestWorseAlertIsRaisedAgain(t *testing.T) {
	o := running(t)
	o.view.Databases = []problems.Database{{Name: "db-1", Connections: 90, Limit: 100}}
	o.wants(2*time.Minute, "60 raised database_connections database db-1")
	before := o.view.Cluster.LastEvent
	for _, n := range []int{100, 90, 100} {
		o.view.Databases[0].Connections = n
		o.look(time.Minute)
	}
	if events := o.view.Cluster.EventsAfter(before); len(events) != 1 || events[0].Severity != state.SeverityError || !events[0].Alert.Since.Equal(now) {
		t.Errorf("the events are %+v", events)
	}
}

func TestSymptomsAreGroupedUnderTheRootCause(t *testing.T) {
	o := running(t)
	causes := func() (all []string) {
		for _, p := range problems.Find(o.view) {
			all = append(all, fmt.Sprintf("%s (%s) < %s", p.Ref, p.Service, p.Cause))
		}
		return all
	}
	for _, name := range []string{"db", "web"} {
		o.crash(name, "exit code 1")
		o.place(name)
	}
	check(&o.view, problems.Check{Name: "database:db-1", Severity: state.SeverityError})
	want := []string{
		"service_down service db (db) < ", "database_down database db-1 (db) < service_down service db", "service_down service web (web) < service_down service db",
	}
	if diff := cmp.Diff(want, causes()); diff != "" {
		t.Errorf("a dependency is down (-want +got):\n%s", diff)
	}
	check(&o.view, problems.Check{Name: "engine", Severity: state.SeverityError})
	want = []string{
		"engine_down host a () < ", "database_down database db-1 (db) < engine_down host a",
		"service_down service db (db) < engine_down host a", "service_down service web (web) < engine_down host a",
	}
	if diff := cmp.Diff(want, causes()); diff != "" {
		t.Errorf("Docker is down (-want +got):\n%s", diff)
	}
}

func TestOutageStartsWhenTheLastInstanceStops(t *testing.T) {
	o := running(t)
	o.commit(state.Place{Service: "web", Slot: 2, Host: "a", Revision: "1"})
	extra := state.InstanceID("web", 2, o.view.Cluster.Index)
	o.commit(state.Observe{ID: extra, Phase: state.Ready}, state.Drain{ID: extra}, state.Gone{ID: extra})
	o.view.Now = now.Add(time.Hour)
	o.crash("web", "exit code 1")
	if p := o.find("service_down service web"); !p.Since.Equal(o.view.Now) {
		t.Errorf("web is down since %s, when it scaled in", p.Since)
	}
}
