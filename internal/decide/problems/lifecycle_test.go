package problems_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// addJob adds the service "task" with its latest run.
func addJob(v *problems.View, job state.Job, run state.JobRun) {
	v.Cluster.Spec.Services["task"] = state.Service{Name: "task", Hash: "t1", Job: &job}
	v.Cluster.Scales = v.Cluster.Scales.Put("task", state.Scale{Service: "task", Desired: 1})
	v.Cluster.Jobs = v.Cluster.Jobs.Put("task", run)
}

func TestLifecycleProblems(t *testing.T) {
	worker, hourly, earlier := state.Job{Endless: true}, state.Job{Schedule: "@hourly"}, now.Add(-time.Hour)
	exited := func(uptime time.Duration) state.JobRun {
		return state.JobRun{State: state.JobCompleted, Due: earlier, Ended: now, Uptime: uptime}
	}
	for _, tc := range []struct {
		name  string
		setup func(*problems.View)
		want  []problems.Key
	}{
		{"one-shot command", func(v *problems.View) { addJob(v, worker, exited(time.Second)) }, nil},
		{"worker exited after minutes", func(v *problems.View) { addJob(v, worker, exited(3*time.Minute)) }, []problems.Key{problems.ServiceExited}},
		{"worker exited under an earlier version", func(v *problems.View) {
			addJob(v, worker, exited(0))
			put(&v.Cluster, state.Instance{Service: "task", Revision: "t1", Phase: state.Done, PlacedAt: earlier, PhaseAt: now})
		}, []problems.Key{problems.ServiceExited}},
		{"worker marked done by an old rollback", func(v *problems.View) {
			addJob(v, worker, state.JobRun{State: state.JobCompleted, Due: earlier, Ended: earlier})
		}, []problems.Key{problems.ServiceDown}},
		{"scheduled job is running", func(v *problems.View) {
			addJob(v, hourly, state.JobRun{Due: earlier, Next: now.Add(time.Second)})
			put(&v.Cluster, state.Instance{Service: "task", Role: state.RoleJob, Phase: state.Ready})
		}, nil},
		{"scheduled job hangs", func(v *problems.View) {
			addJob(v, hourly, state.JobRun{Due: earlier, Next: now.Add(-time.Second)})
			put(&v.Cluster, state.Instance{Service: "task", Role: state.RoleJob, Phase: state.Ready})
		}, []problems.Key{problems.JobMissed}},
		{"scheduled job is about to start", func(v *problems.View) {
			addJob(v, hourly, state.JobRun{State: state.JobCompleted, Next: now.Add(-time.Second)})
		}, nil},
		{"schedule has stalled", func(v *problems.View) {
			addJob(v, hourly, state.JobRun{State: state.JobCompleted, Next: earlier})
		}, []problems.Key{problems.JobMissed}},
		{"job cannot be placed", func(v *problems.View) {
			addJob(v, hourly, state.JobRun{Next: now.Add(time.Hour)})
			v.Pending = map[string]string{"task": "no host has enough memory"}
		}, []problems.Key{problems.ActionPending}},
		{"migration is on a lost host", func(v *problems.View) {
			addJob(v, state.Job{}, state.JobRun{Due: earlier})
			put(&v.Cluster, state.Instance{Service: "task", Host: "b", Role: state.RoleJob, Phase: state.Ready})
			host(v, func(h *state.Host) { h.Lost = now })
			v.Pending = map[string]string{"task": "task-1 may still be running"}
		}, []problems.Key{problems.HostLost, problems.ActionPending}},
		{"workers keep being killed", func(v *problems.View) { killWorkers(v, 0, time.Minute, 5*time.Minute) }, []problems.Key{problems.OutOfMemory}},
		{"workers are rarely killed", func(v *problems.View) { killWorkers(v, 0, time.Minute, time.Hour) }, nil},
		{"workers of a replaced instance were killed", func(v *problems.View) {
			i := killWorkers(v, time.Minute, 2*time.Minute, 3*time.Minute)
			i.PlacedAt = now
			v.Cluster.Instances = v.Cluster.Instances.Put(i.ID, i)
		}, nil},
		{"database starts slowly", func(v *problems.View) {
			put(&v.Cluster, state.Instance{Service: "db", Slot: 1, Host: "a", Phase: state.Starting, SlowStart: "LOADING"})
		}, []problems.Key{problems.ServiceDown, problems.SlowStart}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			v := healthy()
			tc.setup(&v)
			var got []problems.Key
			for _, p := range problems.Find(v) {
				got = append(got, p.Key)
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("problems (-want +got):\n%s", diff)
			}
		})
	}
}

func TestOrdinaryScaleOutRaisesNoAlert(t *testing.T) {
	v := healthy()
	put(&v.Cluster, state.Instance{Service: "web", Slot: 3, Host: "a", Phase: state.Starting})
	var w problems.Watch
	for ; v.Now.Before(now.Add(5 * time.Minute)); v.Now = v.Now.Add(time.Second) {
		if raised := w.Look(v).Raised; len(raised) > 0 {
			t.Fatalf("raised after %s: %+v", v.Now.Sub(now), raised)
		}
	}
	if raised := w.Look(v).Raised; len(raised) != 1 || raised[0].Key != string(problems.ServiceIncomplete) {
		t.Errorf("raised after five minutes: %+v", raised)
	}
}

// killWorkers records that processes in an instance of web were killed at these times in the past.
func killWorkers(v *problems.View, ago ...time.Duration) (i state.Instance) {
	for i = range v.Cluster.Of("web") {
		break
	}
	i.PlacedAt = now.Add(-24 * time.Hour)
	v.Cluster.Instances = v.Cluster.Instances.Put(i.ID, i)
	for _, d := range ago {
		e := state.Event{Kind: state.EventProcessKilled, Service: "web", Instance: i.Name, At: now.Add(-d)}
		v.Cluster.Events = v.Cluster.Events.Put("kill "+d.String(), e)
	}
	return i
}
