package plan_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

const oneDay = 24 * time.Hour

// withHistory returns a world that has taken, tested and pruned daily backups for 200 days.
func withHistory(t *testing.T) *world {
	w := backedUp(t, func(b *state.Backup) {
		b.Verify, b.Keep = "0 5 * * *", backup.Retention{Last: 3, Daily: 7, Weekly: 4, Monthly: 6}
	})
	w.at("2026-01-02 12:00")
	w.runDays(200)
	return w
}

// runTasks completes the tasks that are due. A restore test must select the last backup.
func (w *world) runTasks() {
	w.t.Helper()
	for w.round(); w.Tasks.Len() > 0; w.round() {
		if task := w.task(); task.Kind == state.TaskRestoreTest && task.Backup != w.lastBackup() {
			w.t.Fatalf("%s is tested, but the last backup is %s", task.Backup, w.lastBackup())
		}
		w.finish("")
	}
}

func (w *world) runDays(days int) {
	w.t.Helper()
	for range days {
		w.now = w.now.Add(oneDay)
		w.runTasks()
	}
}

func (w *world) lastBackup() (id string) {
	for r := range w.TaskResults.Values() {
		if r.Kind == state.TaskBackup {
			id = r.Backup
		}
	}
	return id
}

func (w *world) correctTime(by time.Duration) {
	w.t.Helper()
	w.must(state.CorrectTime{By: by})
	w.now = w.Time
	w.runTasks()
}

// backupDays returns the days in the IDs of the backups.
func (w *world) backupDays() (days []string) {
	for b := range w.BackupsOf("db") {
		days = append(days, state.BackupTime(b.ID).Format(time.DateOnly))
	}
	return days
}

func (w *world) wantBackupDays(want []string) {
	w.t.Helper()
	got := w.backupDays()
	if lost := slices.DeleteFunc(slices.Clone(want), func(day string) bool { return slices.Contains(got, day) }); len(lost) > 0 {
		w.t.Errorf("the backups of %v are gone, and those of %v remain", lost, got)
	}
}

func TestWrongClockRemovesNoBackupHistory(t *testing.T) {
	control := withHistory(t)
	start := *control
	control.runDays(3)
	for name, by := range map[string]time.Duration{"10 days behind": -10 * oneDay, "a year behind": -365 * oneDay, "a year ahead": 365 * oneDay} {
		t.Run(name, func(t *testing.T) {
			w := start
			w.t = t
			w.correctTime(by)
			// A clock that is ahead makes a backup due, which replaces the earlier one of its true day.
			want := control.backupDays()
			want[slices.Index(want, start.now.Format(time.DateOnly))] = state.BackupTime(w.lastBackup()).Format(time.DateOnly)
			w.now = w.now.Add(20 * time.Minute)
			w.correctTime(-by)
			w.runDays(3)
			w.wantBackupDays(want)
			if got := w.backupDays(); len(got) > len(want)+2 {
				t.Errorf("pruning has stopped: the backups are %v, want about %v", got, want)
			}
			w.runDays(40)
			if days := w.backupDays(); days[len(days)-1] != w.now.Format(time.DateOnly) {
				t.Errorf("the backups on %s are %v", w.now, days)
			}
		})
	}
}

func TestBackupsContinueWhileTheClockIsBehind(t *testing.T) {
	w := withHistory(t)
	control := *w
	control.runDays(5)
	// The history ages as it does with a correct clock.
	want := slices.DeleteFunc(control.backupDays(), func(day string) bool { return day > w.now.Format(time.DateOnly) })
	w.correctTime(-365 * oneDay)
	for range 5 {
		w.runDays(1)
		want = append(want, w.now.Format(time.DateOnly))
	}
	w.wantBackupDays(want)
	if tested, _ := w.KnownToRestore("db"); tested.ID != w.lastBackup() {
		t.Errorf("%s is the newest tested backup, want %s", tested.ID, w.lastBackup())
	}
}

func TestRestoreTestSelectsLastBackupAfterTheTimeWasSetBack(t *testing.T) {
	w := withHistory(t)
	w.at("2026-07-22 04:00")
	w.runTasks()
	w.correctTime(-365 * oneDay)
	w.now = w.now.Add(90 * time.Minute)
	w.runTasks()
	if tested, _ := w.KnownToRestore("db"); tested.ID != w.lastBackup() {
		t.Errorf("%s is the newest tested backup, want %s", tested.ID, w.lastBackup())
	}
}

func TestBackupsFromTheFutureExpire(t *testing.T) {
	w := backedUp(t, func(b *state.Backup) { b.Keep = backup.Retention{Daily: 7} })
	w.at("2026-01-02 12:00")
	w.correctTime(3650 * oneDay)
	w.runDays(10)
	w.correctTime(-3650 * oneDay)
	w.runDays(9)
	if days := w.backupDays(); len(days) != 7 || slices.Max(days) != w.now.Format(time.DateOnly) {
		t.Errorf("the backups on %s are %v", w.now, days)
	}
}

func TestClockThatWasAheadDelaysNoBackup(t *testing.T) {
	w := backedUp(t, func(b *state.Backup) { b.Schedule = "0 * * * *" })
	w.at("2026-01-02 12:30")
	w.correctTime(20 * time.Hour)
	w.correctTime(-20 * time.Hour)
	if next := w.line().Next; next.Sub(w.now) > time.Hour {
		t.Errorf("at %s, the next hourly backup is due at %s", w.now, next)
	}
}

func TestMissingBackupIsReplacedOnce(t *testing.T) {
	w := backedUp(t, nil)
	w.at("2026-01-03 12:00")
	w.runTasks()
	lost := w.lastBackup()
	w.must(state.ReportBackups{Service: "db", Target: "/backups", Store: w.Spec.Backup.Store(), Missing: []string{lost}})
	w.runTasks()
	if w.lastBackup() == lost || w.Backups.Len() != 2 {
		t.Errorf("after the loss of %s, there are %d backups, and the last is %s", lost, w.Backups.Len(), w.lastBackup())
	}
}
