package state_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// keepRestLog restarts, stops, deploys and starts a service, and includes a
// failed restart.
func keepRestLog(t *testing.T, commit func(...state.Command), now func() state.Cluster) {
	t.Helper()
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3})
	spec := func(base uint64, hash string) state.SetSpec {
		return state.SetSpec{Base: base, By: "a deploy", Spec: state.Spec{Hash: hash, Services: map[string]state.Service{
			"web": {Name: "web", Hash: hash, Replicas: 2, Container: state.Container{Image: "web:" + hash}},
		}}}
	}
	commit(spec(0, "1"))
	commit(state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	commit(state.FinishRollout{Revision: 1})
	commit(state.RestartService{Service: "web", By: "anna"})
	commit(state.FinishRestart{Service: "web"})
	commit(state.RestartService{Service: "web", By: "anna"})
	commit(state.StopService{Service: "web", By: "ben"})
	commit(spec(1, "2"))
	commit(state.FinishRollout{Revision: 2})
	commit(state.StartService{Service: "web", By: "ben"})
	commit(state.RestartService{Service: "web", By: "anna"})
	commit(state.Place{Service: "web", Slot: 2, Host: "a", Revision: "2"})
	id := state.InstanceID("web", 2, now().Index)
	commit(state.Fail{ID: id, Reason: "exit code 1"})
}

func TestAServiceStaysStoppedUntilItIsStarted(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	keepRestLog(t, func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
		scale, _ := l.Scales.Get("web")
		switch cmds[0].(type) {
		case state.StopService:
			if scale.Wanted() != 0 || scale.Desired != 2 || scale.Rest.By != "ben" || scale.Restart.State != state.RestartSuperseded {
				t.Errorf("stopped: %+v, restart %+v", scale, scale.Restart)
			}
		case state.SetSpec, state.FinishRollout:
			if l.Spec.Revision == 2 && !scale.Stopped() {
				t.Errorf("a release has started it: %+v", scale)
			}
		case state.StartService:
			if scale.Wanted() != 2 {
				t.Errorf("started: %+v", scale)
			}
		}
	}, func() state.Cluster { return l.Cluster })
	scale, _ := l.Scales.Get("web")
	if r := scale.Restart; r.State != state.RestartFailed || r.Why != "web-2 on a failed: exit code 1" {
		t.Errorf("the restart is %+v", r)
	}
	for i := range l.Of("web") {
		if i.Restart != "" {
			t.Errorf("%s is still to be replaced", i.Name)
		}
	}
}

func TestWhatCannotBeStoppedOrRestarted(t *testing.T) {
	job := state.Service{Name: "job", Hash: "j", Replicas: 1, Job: &state.Job{Attempts: 1}}
	web := state.Service{Name: "web", Hash: "1", Replicas: 1}
	for _, tc := range []struct {
		name   string
		before []state.Command
		cmd    state.Command
		want   string
	}{
		{"an unknown service", nil, state.StopService{Service: "nope"}, `service "nope" not found`},
		{"one that runs", nil, state.StartService{Service: "web"}, "web is not stopped"},
		{"a job", nil, state.RestartService{Service: "job"}, "run-job job to run it again"},
		{"while it is rolled out", nil, state.RestartService{Service: "web"}, "revision 1 is being rolled out"},
		{"while its rollout is paused", []state.Command{state.PauseRollout{Revision: 1, Why: "x"}}, state.RestartService{Service: "web"}, "revision 1 is paused"},
		{"twice", []state.Command{state.FinishRollout{Revision: 1}, state.RestartService{Service: "web", By: "anna"}}, state.RestartService{Service: "web"}, "already being restarted by anna"},
		{"the end of none", nil, state.FinishRestart{Service: "web"}, "not being restarted"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			l := &log{Cluster: state.New(), now: epoch.Add(time.Hour)}
			spec := state.Spec{Hash: "1", Services: map[string]state.Service{"web": web, "job": job}}
			all := append([]state.Command{state.CreateCluster{ID: "c1"}, state.SetSpec{Spec: spec, By: "a test"}}, tc.before...)
			if err := errors.Join(l.apply(all...)...); err != nil {
				t.Fatal(err)
			}
			if errs := l.apply(tc.cmd); !errors.Is(errs[0], state.ErrRefused) || !strings.Contains(errs[0].Error(), tc.want) {
				t.Errorf("got %v, want %q", errs[0], tc.want)
			}
		})
	}
}
