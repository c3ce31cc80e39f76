package state_test

import (
	"errors"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func jobSpec(base uint64, hash string) state.SetSpec {
	return state.SetSpec{Base: base, By: "a deploy", Spec: state.Spec{Hash: hash, Project: "acme", Services: map[string]state.Service{
		"migrate": {Name: "migrate", Hash: hash, Replicas: 1, Job: &state.Job{Attempts: 2}, Container: state.Container{Image: "app:" + hash}},
	}}}
}

// keepScheduleLog commits a job with a pinned image that becomes due on
// schedule, fails, and is run by an operator with arguments.
func keepScheduleLog(t *testing.T, commit func(...state.Command), now func() state.Cluster) {
	t.Helper()
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3})
	spec := jobSpec(0, "1")
	job := spec.Spec.Services["migrate"]
	job.Job = &state.Job{Attempts: 1, Schedule: "@hourly", Timezone: "UTC"}
	spec.Spec.Services["migrate"] = job
	spec.Spec = spec.Spec.Pinned(map[string]state.Pin{"migrate": {Image: "app:1-0123456789ab", Digest: "sha256:00"}})
	commit(spec)
	commit(state.ScheduleJob{Service: "migrate", Schedule: "@hourly", Timezone: "UTC", Next: epoch.Add(time.Hour)})
	commit(state.RunJob{Service: "migrate", By: "schedule", Again: true, At: epoch.Add(time.Hour), Next: epoch.Add(2 * time.Hour)})
	commit(state.Place{Service: "migrate", Slot: 1, Host: "a", Revision: now().Spec.Services["migrate"].Hash, Why: "it is due"})
	id, _, _ := now().Instances.First()
	commit(state.Fail{ID: id, Reason: "exit code 1"})
	commit(state.Gone{ID: id})
	commit(state.RunJob{Service: "migrate", By: "root", Again: true, Args: []string{"again"}})
}

// A schedule runs a job once per due time, even across leader changes, and the
// job's dependents do not wait for those runs.
func TestAScheduleRunsAJobOnceForEachTime(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	commit := func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	}
	keepScheduleLog(t, commit, func() state.Cluster { return l.Cluster })
	if !l.Completed("migrate") {
		t.Error("a run beside the release holds back what waits for the job")
	}
	again := state.RunJob{Service: "migrate", By: "another leader", At: epoch.Add(time.Hour), Next: epoch.Add(2 * time.Hour)}
	if errs := l.apply(again); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("it has run twice for one time: %v", errs[0])
	}
}

func TestAnInstanceOfAServiceCannotComplete(t *testing.T) {
	l := founded(t)
	if errs := l.apply(state.Place{Service: "web", Slot: 1, Host: "a", Revision: l.Spec.Services["web"].Hash}); errors.Join(errs...) != nil {
		t.Fatal(errs)
	}
	id, _, _ := l.Instances.First()
	if errs := l.apply(state.Complete{ID: id}); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("got %v", errs[0])
	}
}

// A late completion from an earlier release does not count for the current
// release.
func TestARunOfAnEarlierReleaseCompletesNothing(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	must := func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	}
	must(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3})
	must(jobSpec(0, "1"))
	must(state.Place{Service: "migrate", Slot: 1, Host: "a", Revision: "1"})
	must(jobSpec(1, "2"))
	id, _, _ := l.Instances.First()
	must(state.Complete{ID: id})
	if l.Completed("migrate") {
		t.Error("the job of revision 2 has completed without having run")
	}
	if errs := l.apply(state.RunJob{Service: "other"}); !errors.Is(errs[0], state.ErrRefused) {
		t.Errorf("a job that is none: %v", errs[0])
	}
}

// A manual restart of an instance does not count against its release.
func TestManualStopIsNoFailure(t *testing.T) {
	l := founded(t)
	for slot := range 3 {
		errs := l.apply(state.Place{Service: "web", Slot: slot + 1, Host: "a", Revision: l.Spec.Services["web"].Hash})
		if errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	for id := range l.Instances.All() {
		if errs := l.apply(state.Fail{ID: id, Reason: "exit code 137, stopped by hand", Stopped: true}); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	if f, failing := l.Failures.Get("web"); failing || len(l.Rollout.Failed) > 0 {
		t.Errorf("failures %+v, rollout %+v", f, l.Rollout)
	}
}

func TestFailureOfAJobNamesItsCanceledStatement(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	commit := func(cmds ...state.Command) {
		t.Helper()
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 16}
	commit(state.CreateCluster{ID: "c1"}, host)
	spec := jobSpec(0, "1")
	job := spec.Spec.Services["migrate"]
	job.Update.LockWait = time.Second
	spec.Spec.Services["migrate"] = job
	if err := l.CanPropose(spec); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("a host that would ignore lock_wait accepts it: %v", err)
	}
	host.Format = state.Format
	commit(host, spec)
	for attempt, want := range []string{"canceled; then exit code 1", "exit code 1"} {
		commit(state.Place{Service: "migrate", Slot: 1, Host: "a", Revision: "1"})
		id, _, _ := l.Instances.First()
		if attempt == 0 {
			commit(state.Note{Event: state.Event{Kind: state.EventStatementCanceled, Service: "migrate", Object: id, Reason: "canceled"}})
		}
		commit(state.Fail{ID: id, Reason: "exit code 1"}, state.Gone{ID: id})
		if run, _ := l.Jobs.Get("migrate"); run.Why != want {
			t.Errorf("attempt %d failed with %q, want %q", attempt+1, run.Why, want)
		}
	}
}
