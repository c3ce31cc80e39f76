package state_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestBackupsFromBeforeDeploysAreThinned(t *testing.T) {
	p := newPruned(t, state.Format)
	var intact string
	for n := range 115 {
		good := p.Spec.Revision
		p.wait(48 * time.Minute)
		p.backUp(good + 1)
		p.release(5)
		if n == 7 {
			all := slices.Collect(p.BackupsOf("db"))
			intact = all[len(all)-1].ID
			p.commit(state.RollBack{Revision: good + 1, To: good, By: "root"})
			p.finish()
		}
		for _, e := range p.ExpiredBackups("db", p.now) {
			if e.Hold == due {
				p.Backups = p.Backups.Delete(state.BackupKey("db", e.ID))
			}
		}
	}
	// Five are scheduled, nine have retained revisions, and one remains of every four hours.
	if _, kept := p.FindBackup(intact); !kept || p.Backups.Len() < 35 || p.Backups.Len() > 39 {
		t.Errorf("%d backups remain; the one from before the rolled-back release is among them: %t", p.Backups.Len(), kept)
	}
}

func TestJobPreparesOnlyTheDataThatItCanReach(t *testing.T) {
	volume := func(name string) state.Container {
		return state.Container{Mounts: []state.Mount{{Type: "volume", Source: name, Target: "/data"}}}
	}
	store := func(name, engine, source string) state.Service {
		return state.Service{Name: name, Stateful: true, Backup: &state.Backup{Engine: engine}, Container: volume(source)}
	}
	spec := state.Spec{Services: map[string]state.Service{
		"db": store("db", "postgres", "pg"), "copy": store("copy", "postgres", "copy"), "cache": store("cache", "redis", "cache"),
		"uploads": store("uploads", state.EngineFiles, "uploads"), "raw": store("raw", state.EngineFiles, "pg"),
		"migrate":    {DependsOn: []state.Dependency{{Service: "db"}, {Service: "cache"}}},
		"undeclared": {},
		"convert":    {DependsOn: []state.Dependency{{Service: "migrate"}}, Container: volume("uploads")},
	}}
	for job, want := range map[string][]string{
		"migrate": {"db", "raw"}, "undeclared": {"copy", "db", "raw"}, "convert": {"db", "raw", "uploads"},
	} {
		got := slices.DeleteFunc(spec.BackedUp(), func(service string) bool { return !spec.Prepares(job, service) })
		if !slices.Equal(got, want) {
			t.Errorf("%s prepares %q, want %q", job, got, want)
		}
	}
}

func TestRestoreByLocationIntoASideProjectMayLackItsMigration(t *testing.T) {
	l, spec := newPoolLog(t), sideSpec("staging", "1")
	spec.Services["staging.migrate"] = state.Service{
		Name: "staging.migrate", Project: "staging", Hash: "m", Replicas: 1, Job: &state.Job{},
		DependsOn: []state.Dependency{{Service: "staging.web"}},
	}
	migrate := func(slot int) {
		l.accept(state.Place{Service: "staging.migrate", Slot: slot, Host: "a", Revision: "m"})
		l.accept(state.Complete{ID: state.InstanceID("staging.migrate", slot, l.Index)})
	}
	current := poolRegistration("a", "a")
	current.Format = state.Format
	l.accept(current, deploySide(l.Cluster, spec, 0))
	l.startSide("staging")
	migrate(1)
	from := state.RestoreOptions{From: "/backups", Trust: true}
	l.accept(state.BeginTask{
		Kind: state.TaskRestore, Service: "staging.web", Host: "a", Backup: "db-1", To: "service:staging.web", RestoreOptions: from,
	})
	task, _ := l.Tasks.Get("staging.web")
	l.accept(state.FinishTask{ID: task.ID, Service: task.Service})
	if r, _ := l.TaskResultOf(task.ID); r.Missing == nil || !r.Missing.Unknown || r.Missing.Project != "staging" || len(r.Jobs) > 0 {
		t.Fatalf("the result has the jobs %q and lacks %+v", r.Jobs, r.Missing)
	}
	l.accept(state.RunJob{Service: "staging.migrate", Again: true})
	migrate(2)
	if m := l.MissingMigrationsOf("staging.web"); m != nil {
		t.Errorf("the data still lacks %+v", m)
	}
}
