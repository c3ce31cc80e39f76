package server_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestServiceStates(t *testing.T) {
	b := apitest.New()
	b.SetLocal(func(l *api.Local) { l.Host, l.Connected = "a", true })
	b.Must(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	b.Must(state.SetSpec{By: "a test", Spec: state.Spec{Hash: "1", Services: map[string]state.Service{
		"web":    {Name: "web", Hash: "1", Replicas: 2},
		"report": {Name: "report", Hash: "1", Replicas: 1, Job: &state.Job{Attempts: 1, Schedule: "0 3 * * *"}},
	}}})
	c := client(t, api.Target{URL: serve(t, handler(b)).URL})
	want := func(name string, is api.ServiceState, serving int) api.ServiceDetail {
		t.Helper()
		s, err := c.Service(t.Context(), name)
		if err != nil || s.State != is || s.Serving != serving {
			t.Fatalf("%s is %s (%s) with %d serving, want %s with %d: %v", name, s.State, s.StateReason, s.Serving, is, serving, err)
		}
		return s
	}
	place := func(service string, slot int) string {
		b.Must(state.Place{Service: service, Slot: slot, Host: "a", Revision: "1"})
		now, _ := b.Current()
		return state.InstanceID(service, slot, now.Index)
	}

	first, second := place("web", 1), place("web", 2)
	want("web", api.ServiceStarting, 0)
	b.Must(state.Observe{ID: first, Phase: state.Ready})
	want("web", api.ServiceUpdating, 1)
	b.Must(state.Observe{ID: second, Phase: state.Ready}, state.FinishRollout{Revision: 1})
	want("web", api.ServiceHealthy, 2)
	b.Must(state.ReportHealth{ID: first, Unhealthy: "status 500"})
	want("web", api.ServiceDegraded, 1)
	b.Must(state.ReportHealth{ID: second, Unhealthy: "status 500"})
	if s := want("web", api.ServiceDown, 0); s.Instances[0].Serving || len(s.Problems) != 1 || s.StateReason != s.Problems[0].Summary {
		t.Errorf("web is %+v", s)
	}

	if s := want("report", api.ServiceScheduled, 0); s.LastRun != nil || s.Schedule.Cron != "0 3 * * *" {
		t.Errorf("a job that never ran has the run %+v and the schedule %+v", s.LastRun, s.Schedule)
	}
	b.Must(state.RunJob{Service: "report", By: "root"})
	want("report", api.ServicePending, 0)
	run := place("report", 1)
	want("report", api.ServiceRunning, 0)
	b.Advance(time.Minute)
	b.Must(state.Complete{ID: run})
	if last := want("report", api.ServiceCompleted, 0).LastRun; last == nil || last.Ended.Sub(last.Started) != time.Minute {
		t.Errorf("the last run is %+v", last)
	}
}

func TestUnknownTrafficIsNotZero(t *testing.T) {
	b := apitest.Example()
	c := client(t, api.Target{URL: serve(t, handler(b)).URL})
	for _, unknown := range []bool{false, true} {
		b.SetLocal(func(l *api.Local) { l.Facts = map[string]problems.Facts{"alpha": {TrafficUnknown: unknown}} })
		if s, err := c.Service(t.Context(), "backend"); err != nil || (s.Traffic == nil) != unknown {
			t.Errorf("unknown %t: got %+v, %v", unknown, s.Traffic, err)
		}
	}
	b.SetLocal(func(l *api.Local) { l.Facts, l.Samples = nil, nil })
	if s, err := c.Service(t.Context(), "backend"); err != nil || s.Traffic != nil {
		t.Errorf("before the leader's first report: got %+v, %v", s.Traffic, err)
	}
}
