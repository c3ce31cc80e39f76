package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// migratingOnLostHost returns a world in which host a is lost while it runs a job.
func migratingOnLostHost(t *testing.T, job state.Service) (w *world, run string) {
	w = empty(t)
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	w.release(job)
	if w.round(); job.Scheduled() {
		w.now = w.now.Add(time.Hour)
		w.round()
	}
	w.ready()
	run, i, _ := w.Instances.First()
	if i.Host != "a" {
		t.Fatalf("the job runs on %q", i.Host)
	}
	w.must(state.LoseHost{Name: "a", Why: "no contact"})
	return w, run
}

const waitsForHost = "pending migrate: migrate-1 may still be running " +
	"(its host a is lost; if the host will not return, power it off and run supervisord hosts remove a)"

func TestMigrationWaitsForItsSilentHost(t *testing.T) {
	for _, attempts := range []int{1, 3} {
		w, run := migratingOnLostHost(t, migration("v1", attempts))
		w.wants(w.round(), waitsForHost)
		w.now = w.now.Add(20 * time.Minute)
		w.wants(w.round(), "state.StallRollout", waitsForHost)
		w.must(state.HostReturned{Name: "a"}, state.Complete{ID: run})
		if said := w.round(); !slices.Contains(said, "state.FinishRollout") {
			t.Errorf("with %d attempts, the round after the migration has %q", attempts, said)
		}
	}
}

func TestRemovalOfHostCountsAsFailedRun(t *testing.T) {
	for attempts, want := range map[int]string{1: "state.PauseRollout", 2: "place migrate-1 v1 on b"} {
		w, _ := migratingOnLostHost(t, migration("v1", attempts))
		w.must(state.RemoveHost{Name: "a"})
		w.wants(w.round(), want)
	}
}

func TestScheduledRunOutlastsShortSilence(t *testing.T) {
	report := migration("v1", 1)
	report.Job.Schedule = "@hourly"
	w, run := migratingOnLostHost(t, report)
	fails := func() bool {
		r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, Contact: map[string]time.Time{"b": w.now}, Grace: plan.DefaultGrace})
		return slices.ContainsFunc(r.Steps, func(s plan.Step) bool { return s.Command == state.Fail{ID: run, Reason: "its host a is lost"} })
	}
	if w.now = w.now.Add(time.Minute); fails() {
		t.Error("the run fails after a minute")
	}
	if w.now = w.now.Add(time.Minute); !fails() {
		t.Error("the run still waits after two minutes")
	}
}

func TestReturnedInstanceIsReusedOnlyIfNeeded(t *testing.T) {
	stopFirst := web("v1", 2)
	stopFirst.Update.StopFirst = true
	restarted := func(w *world) {
		w.must(state.RestartService{Service: "web", By: "a test"}, state.FinishRestart{Service: "web"})
	}
	replaced := func(w *world) { w.round(); w.ready() }
	for name, c := range map[string]struct {
		service   state.Service
		meanwhile func(*world)
		want      bool
	}{
		"replacement is starting":       {web("v1", 1), func(w *world) { w.round() }, true},
		"only instance is replaced":     {web("v1", 1), replaced, false},
		"the other host has both":       {web("v1", 2), replaced, true},
		"stop-first with a replacement": {stopFirst, func(w *world) { w.round() }, false},
		"stop-first without one":        {stopFirst, func(*world) {}, true},
		"new definition":                {web("v1", 2), func(w *world) { w.release(web("v2", 2)) }, false},
		"restarted":                     {web("v1", 2), restarted, false},
		"stopped":                       {web("v1", 2), func(w *world) { w.must(state.StopService{Service: "web"}) }, false},
		"drained":                       {web("v1", 2), func(w *world) { w.must(state.DrainHost{Name: "a"}) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := empty(t)
			w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
			w.release(c.service)
			replaced(w)
			w.now = w.now.Add(time.Minute)
			w.round()
			id := w.OnHost("a")[0].ID
			w.must(state.LoseHost{Name: "a", Why: "no contact"})
			c.meanwhile(w)
			w.now = w.now.Add(time.Minute)
			w.must(state.HostReturned{Name: "a"})
			if i, _ := w.Instances.Get(id); w.MayReuse(i) != c.want {
				t.Fatalf("MayReuse is %v", !c.want)
			}
			if !c.want {
				return
			}
			w.must(state.ReuseInstance{ID: id})
			said := strings.Join(w.round(), ", ")
			if i, _ := w.Instances.Get(id); i.Phase != state.Ready || w.Working("web") != c.service.Replicas || strings.Contains(said, "place") {
				t.Errorf("%s is %s and %d instances work after %s", id, i.Phase, w.Working("web"), said)
			}
		})
	}
}

// No other host could continue the schedule, so failing the run would only kill it.
func TestScheduledRunWaitsWithItsData(t *testing.T) {
	report := migration("v1", 1)
	report.Job.Schedule, report.Stateful = "@hourly", true
	w, _ := migratingOnLostHost(t, report)
	w.now = w.now.Add(10 * time.Minute)
	r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, Contact: map[string]time.Time{"b": w.now}, Grace: plan.DefaultGrace})
	for _, s := range r.Steps {
		if _, fails := s.Command.(state.Fail); fails {
			t.Errorf("the round has %+v", s.Command)
		}
	}
}

func TestFullPoolKeepsSilentMachineWithMigration(t *testing.T) {
	w := busyPool(t, state.HostPool{Max: 1})
	machine := w.firstMachine().Name
	w.deploy(migration("v1", 1))
	w.must(state.Place{Service: "migrate", Slot: 1, Host: machine, Revision: "v1"}, state.LoseHost{Name: machine})
	w.run(200)
	if m, _ := w.Machines.Get(machine); m.Phase != state.MachineJoined || w.last.Pool.Reason != plan.PoolAtMax {
		t.Errorf("the machine is %q, and the decision is %+v", m.Phase, w.last.Pool)
	}
}

func TestMoveWaitsForMigrationUnlessItsHostIsLost(t *testing.T) {
	w := empty(t)
	for _, name := range []string{"b", "c"} {
		w.must(state.RegisterHost{Name: name, Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	}
	job := migration("v1", 1)
	job.DependsOn = []state.Dependency{{Service: "db"}}
	w.release(state.Service{Name: "db", Hash: "v1", Replicas: 1, Stateful: true}, job)
	w.must(state.Place{Service: "db", Slot: 1, Host: "a", Revision: "v1"}, state.Place{Service: "migrate", Slot: 1, Host: "c", Revision: "v1"})
	w.ready()
	w.must(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"})
	w.must(state.VacateService{Task: w.task().ID, Service: "db"})
	w.wants(w.round(), "pending db: waiting for migrate-1 to finish, because it uses db")
	w.must(state.LoseHost{Name: "c", Why: "no contact"})
	if said := w.round(); w.Tasks.Len() > 0 || w.Working("db") == 0 {
		t.Errorf("the move has not been given up, or db has stopped: %q", said)
	}
}
