package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// unguarded returns a database whose migrations run without a backup.
func unguarded() state.Service { return database(func(b *state.Backup) { b.NotBeforeDeploy = true }) }

func withoutSchedule(b *state.Backup) { b.Schedule = "" }

func TestDefaultBackupSchedule(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*state.Backup)
		format int
		daily  bool
	}{
		"no schedule":   {func(*state.Backup) {}, state.Format, true},
		"before deploy": {func(b *state.Backup) { b.BeforeDeploy = true }, state.Format, true},
		"never":         {func(b *state.Backup) { b.Unscheduled = true }, state.Format, false},
		"continuous":    {func(b *state.Backup) { b.Continuous = &state.Continuous{} }, state.Format, false},
		"older host":    {func(*state.Backup) {}, stateformat.ImageFiles, false},
	} {
		t.Run(name, func(t *testing.T) {
			w := backedUp(t, func(b *state.Backup) { withoutSchedule(b); c.change(b) })
			w.must(state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: c.format})
			w.round()
			w.at("2026-01-03 03:00")
			w.round()
			if _, begun := w.Tasks.Get("db"); begun != c.daily {
				t.Errorf("a backup has begun: %v, want %v", begun, c.daily)
			}
		})
	}
}

func TestWithoutKeepOnlyDefaultBackupsExpire(t *testing.T) {
	for schedule, thinned := range map[string]bool{"": true, "0 3 * * *": false} {
		w := backedUp(t, func(b *state.Backup) { b.Schedule = schedule })
		w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"})
		manual := state.BackupKey("db", w.task().Backup)
		w.finish("")
		const days = 60
		for range days {
			w.now = w.now.Add(24 * time.Hour)
			for w.round(); w.Tasks.Len() > 0; w.round() {
				w.finish("")
			}
		}
		n := w.Backups.Len()
		if _, kept := w.Backups.Get(manual); !kept || n < 7 || (thinned && n > 15) || (!thinned && n != days+1) {
			t.Errorf("schedule %q: %d backups remain, the manual one among them: %v", schedule, n, kept)
		}
	}
}

func TestWhichReleasesAreBackedUpFirst(t *testing.T) {
	plain := database(nil)
	always := database(func(b *state.Backup) { b.BeforeDeploy = true })
	unarchived := database(func(b *state.Backup) { b.Continuous = &state.Continuous{} })
	unprotected := plain
	unprotected.Backup = nil
	migrating := func(db state.Service, version string) []state.Service {
		job := migration(version, 1)
		job.DependsOn = []state.Dependency{{Service: "db"}}
		return []state.Service{db, job, app(version)}
	}
	report := migration("v2", 1)
	report.Job.Schedule = "0 4 * * *"
	for name, c := range map[string]struct {
		from, to []state.Service
		want     bool
	}{
		"migration":                     {migrating(plain, "v1"), migrating(plain, "v2"), true},
		"first migration":               {[]state.Service{plain}, migrating(plain, "v2"), true},
		"adds before_deploy":            {[]state.Service{plain}, []state.Service{always, web("v2", 1)}, true},
		"adds x-backup":                 {migrating(unprotected, "v1"), migrating(plain, "v2"), true},
		"continuous without an archive": {migrating(unarchived, "v1"), migrating(unarchived, "v2"), true},
		"no job":                        {[]state.Service{plain}, []state.Service{plain, web("v2", 1)}, false},
		"scheduled job":                 {[]state.Service{plain}, []state.Service{plain, report}, false},
		"turned off":                    {migrating(plain, "v1"), migrating(unguarded(), "v2"), false},
		"new database":                  {[]state.Service{web("v1", 1)}, migrating(plain, "v2"), false},
	} {
		t.Run(name, func(t *testing.T) {
			w := migrated(t, c.from...)
			w.release(c.to...)
			if got := slices.Contains(w.Rollout.Backups, "db"); got != c.want {
				t.Errorf("the release waits for a backup: %v, want %v", got, c.want)
			}
		})
	}
}

// stoppedShop returns a world whose services were all stopped before the releases of the versions.
func stoppedShop(t *testing.T, versions ...string) (w *world, healthy uint64) {
	services := func(version string) []state.Service {
		job := migration(version, 1)
		job.DependsOn = []state.Dependency{{Service: "db"}}
		return []state.Service{database(nil), job, app(version)}
	}
	w = migrated(t, services("v1")...)
	healthy = w.Spec.Revision
	for _, s := range services("v1") {
		w.must(state.StopService{Service: s.Name, By: "root"})
	}
	for range 3 {
		w.round()
		w.gone()
	}
	for _, version := range versions {
		w.release(services(version)...)
		w.converge()
		w.gone()
	}
	for _, s := range services("v1") {
		w.must(state.StartService{Service: s.Name, By: "root"})
	}
	w.round()
	w.gone()
	w.ready()
	w.round()
	return w, healthy
}

func TestStoppedDatabaseIsBackedUpBeforeItsMigration(t *testing.T) {
	w, healthy := stoppedShop(t, "v2", "v3")
	w.wantRunning("migrate", "")
	w.finish("disk full")
	w.round()
	w.wantRunning("migrate", "")

	w.now = w.now.Add(time.Minute)
	w.round()
	id := w.task().Backup
	w.finish("")
	w.round()
	w.wantRunning("migrate", "v3:1")
	target, _ := w.Releases.Get(state.ReleaseKey(healthy))
	if data, err := plan.RollbackBackups(w.Cluster, target); err != nil || len(data) != 1 || data[0].ID != id {
		t.Errorf("a rollback restores %+v (%v), want %s", data, err, id)
	}
}

func TestPostponedBackupCanBeTurnedOff(t *testing.T) {
	w, _ := stoppedShop(t, "v2")
	w.finish("disk full")
	w.release(unguarded(), w.Spec.Services["migrate"], app("v2"))
	w.round()
	w.wantRunning("migrate", "v2:1")
}

func TestRepairedDatabaseIsBackedUpBeforeItsMigration(t *testing.T) {
	db := database(nil)
	job := func(version string) state.Service {
		s := migration(version, 1)
		s.DependsOn = []state.Dependency{{Service: "db"}}
		return s
	}
	w := migrated(t, db, job("v1"))
	w.crash("db")
	db.Hash = "d2"
	w.release(db, job("v2"))
	for range 3 {
		w.round()
		w.gone()
		w.ready()
	}
	w.wantRunning("db", "d2:1")
	w.wantRunning("migrate", "")
	w.finish("disk full")
	w.wantRelease(state.ReleasePaused, "the backup of db before the release failed: disk full")
	w.must(state.ResumeRollout{Revision: w.Spec.Revision}, state.SkipReleaseBackup{Revision: w.Spec.Revision, Service: "db"})
	w.round()
	w.wantRunning("migrate", "v2:1")
}
