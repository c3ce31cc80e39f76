package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestARestartReplacesOneInstanceAfterTheOther(t *testing.T) {
	w := healthy(t, web("v1", 2))
	w.must(state.RestartService{Service: "web", By: "anna"})
	w.wants(w.round(), "place web-3 v1 on a")
	w.wants(w.round())
	w.ready()
	w.wants(w.round(), "drain web-2 v1", "place web-4 v1 on a")
	w.ready()
	w.wants(w.round(), "drain web-1 v1")
	w.gone()
	w.wants(w.round())
	w.now = w.now.Add(state.DefaultMonitor)
	w.wants(w.round(), "state.FinishRestart")
	w.wants(w.round())
}

func TestARestartThatFailsKeepsTheRest(t *testing.T) {
	w := healthy(t, web("v1", 2))
	w.must(state.RestartService{Service: "web", By: "anna"})
	w.wants(w.round(), "place web-3 v1 on a")
	for id, i := range w.Instances.All() {
		if i.Phase == state.Assigned {
			w.must(state.Fail{ID: id, Reason: "exit 1"})
		}
	}
	w.gone()
	w.wants(w.round())
	if n := count(w.Cluster, state.Ready); n != 2 {
		t.Errorf("%d are ready", n)
	}
}

func TestStatefulServiceIsStoppedBeforeRestart(t *testing.T) {
	db := web("v1", 1)
	db.Stateful = true
	w := healthy(t, db)
	w.must(state.RestartService{Service: "web", By: "anna"})
	w.wants(w.round(), "drain web-1 v1", "pending web: waiting for the previous instance to stop")
	w.gone()
	w.wants(w.round(), "place web-1 v1 on a")
}

func TestAStoppedServiceHasNoInstances(t *testing.T) {
	w := healthy(t, web("v1", 2))
	w.must(state.StopService{Service: "web", By: "anna"})
	w.wants(w.round(), "drain web-2 v1", "drain web-1 v1")
	w.gone()
	w.wants(w.round())
	// A release neither starts the stopped service nor waits for it.
	w.release(web("v2", 3))
	w.wants(w.round(), "state.FinishRollout")
	other := web("x", 1)
	other.Name, other.DependsOn = "other", []state.Dependency{{Service: "web", Healthy: true}}
	w.release(web("v2", 3), other)
	w.wants(w.round(), "pending other: waiting for web: web was stopped by anna")
	w.must(state.StartService{Service: "web", By: "anna"})
	w.wants(w.round(), "place web-1 v2 on a", "place web-2 v2 on a", "place web-3 v2 on a", "pending other: waiting for web, which is not ready")
}

func TestAStoppedJobDoesNotRun(t *testing.T) {
	job := state.Service{Name: "job", Hash: "j", Replicas: 1, Job: &state.Job{Attempts: 1}}
	w := newWorld(t)
	w.release(job)
	w.wants(w.round(), "place job-1 j on a")
	w.must(state.StopService{Service: "job", By: "anna"})
	// The release no longer waits for the stopped job.
	w.wants(w.round(), "state.FinishRollout", "drain job-1 j")
	w.gone()
	w.wants(w.round())
	w.must(state.StartService{Service: "job", By: "anna"})
	w.wants(w.round(), "place job-1 j on a")
}
