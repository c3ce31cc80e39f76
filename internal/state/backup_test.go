package state_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// withBackup returns a log with a database that has backups.
func withBackup(t testing.TB) *log {
	l := founded(t)
	s := spec("b")
	db := s.Services["web"]
	db.Backup = &state.Backup{Engine: "postgres", Schedule: "0 3 * * *", To: []string{"/b", "s3://b"}}
	s.Services["web"] = db
	s.Hash = "with backup"
	if err := errors.Join(l.apply(state.SetSpec{Spec: s, Base: l.Spec.Revision, Host: "a"})...); err != nil {
		t.Fatal(err)
	}
	return l
}

func TestTasksThatDoNotFitAreRefused(t *testing.T) {
	due := epoch.Add(time.Hour)
	next := due.Add(24 * time.Hour)
	begin := state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", By: "schedule"}
	for _, c := range []struct {
		name   string
		before []state.Command
		cmd    state.Command
		want   string
	}{
		{"no such host", nil, state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "x"}, `host "x"`},
		{"no such service", nil, state.BeginTask{Kind: state.TaskBackup, Service: "x", Host: "a"}, "x has no x-backup"},
		{"no such kind", nil, state.BeginTask{Kind: "dance", Service: "web", Host: "a"}, "unknown task kind"},
		{"two at once", []state.Command{begin}, begin, "in progress"},
		{"not armed", nil, state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", Due: due}, "has already started"},
		{"begun before", []state.Command{
			state.ArmBackup{Service: "web", Schedule: "0 3 * * *", Next: next},
		}, state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", Due: due, Next: next}, "has already started"},
		{"another schedule", nil, state.ArmBackup{Service: "web", Schedule: "@daily"}, "another schedule"},
		{"no such backup", nil, state.BeginTask{Kind: state.TaskRestore, Service: "web", Host: "a", Backup: "web-1"}, "backup web-1 not found"},
		{"nothing to prune", nil, state.BeginTask{Kind: state.TaskPrune, Service: "web", Host: "a"}, "nothing to remove"},
		{
			"a prune under a replaced retention", nil,
			state.BeginTask{Kind: state.TaskPrune, Service: "web", Host: "a", Backups: []string{"old"}, Policy: 99}, "has replaced the retention",
		},
		{"a result of nothing", nil, state.FinishTask{ID: "web.9", Service: "web"}, "was canceled"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := withBackup(t)
			if err := errors.Join(l.apply(c.before...)...); err != nil {
				t.Fatal(err)
			}
			tasks := l.Tasks.Len()
			errs := l.apply(c.cmd)
			if !errors.Is(errs[0], state.ErrRefused) || !strings.Contains(errs[0].Error(), c.want) {
				t.Errorf("error %v, want one about %q", errs[0], c.want)
			}
			if l.Tasks.Len() != tasks {
				t.Error("it has changed something")
			}
		})
	}
}

// backUp takes a backup of web and returns its record.
func (l *log) backUp(t testing.TB, missing map[string]string) state.BackupRecord {
	t.Helper()
	if err := errors.Join(l.apply(state.BeginTask{Kind: state.TaskBackup, Service: "web", Host: "a", By: "schedule"})...); err != nil {
		t.Fatal(err)
	}
	task, _ := l.Tasks.Get("web")
	if err := errors.Join(l.apply(state.FinishTask{ID: task.ID, Service: "web", Record: &state.BackupRecord{Began: l.Time, Ended: l.Time, Copies: []string{"/b"}, Missing: missing}})...); err != nil {
		t.Fatal(err)
	}
	r, ok := l.FindBackup(task.Backup)
	if !ok {
		t.Fatalf("no record of %s", task.Backup)
	}
	return r
}

func TestAPartialBackupIsNeverCalledDone(t *testing.T) {
	l := withBackup(t)
	l.backUp(t, map[string]string{"s3://b": "no route to host"})
	for e := range l.Events.Values() {
		if e.Kind == state.EventBackupDone {
			t.Errorf("event %+v", e)
		}
		if e.Kind == state.EventBackupPartial && e.Missing["s3://b"] != "no route to host" {
			t.Errorf("event %+v does not say why", e)
		}
	}
}

func TestABackupThatIsRemovedInPartIsCalledPartial(t *testing.T) {
	l := withBackup(t)
	r := l.backUp(t, nil)
	if err := errors.Join(l.apply(state.BeginTask{Kind: state.TaskPrune, Service: "web", Host: "a", Backups: []string{r.ID}})...); err != nil {
		t.Fatal(err)
	}
	task, _ := l.Tasks.Get("web")
	if err := errors.Join(l.apply(state.FinishTask{ID: task.ID, Service: "web", Error: "no route to host", Gone: map[string][]string{r.ID: {"/b"}, "other": {"/b"}}})...); err != nil {
		t.Fatal(err)
	}
	got, ok := l.FindBackup(r.ID)
	if !ok || len(got.Copies) != 0 || got.Missing["/b"] == "" || l.Backups.Len() != 1 {
		t.Errorf("%+v, %d backups", got, l.Backups.Len())
	}
}

func TestTheStateOfBackupsIsBounded(t *testing.T) {
	l := withBackup(t)
	first := l.backUp(t, nil)
	if err := errors.Join(l.apply(state.BeginTask{Kind: state.TaskRestoreTest, Service: "web", Host: "a", Backup: first.ID, By: "root"})...); err != nil {
		t.Fatal(err)
	}
	task, _ := l.Tasks.Get("web")
	if err := errors.Join(l.apply(state.FinishTask{ID: task.ID, Service: "web", Detail: "in 3s", Seconds: 3})...); err != nil {
		t.Fatal(err)
	}
	for range 1100 {
		l.backUp(t, nil)
	}
	if n := l.Backups.Len(); n != 1000 {
		t.Errorf("%d backups are known", n)
	}
	if n := l.TaskResults.Len(); n > 100 {
		t.Errorf("%d results are known", n)
	}
	if good, ok := l.KnownToRestore("web"); !ok || good.ID != first.ID {
		t.Errorf("the one that is known to restore was forgotten: %v", good)
	}
}

func TestABackupThatLeftWithItsHostIsNotKnownToRestore(t *testing.T) {
	for target, remains := range map[string]bool{"/b": false, "s3://b": true} {
		l := withBackup(t)
		r := l.backUp(t, nil)
		r.Copies = []string{target}
		l.Backups = l.Backups.Put(state.BackupKey("web", r.ID), r)
		if err := errors.Join(l.apply(state.BeginTask{Kind: state.TaskRestoreTest, Service: "web", Host: "a", Backup: r.ID})...); err != nil {
			t.Fatal(err)
		}
		task, _ := l.Tasks.Get("web")
		removal := state.RemoveHost{Name: "a", Force: true, AbandonData: true}
		second := state.RegisterHost{Name: "z", Address: "127.0.0.9", CPUs: 2, Memory: 4 << 30, Format: state.Format}
		if err := errors.Join(l.apply(state.FinishTask{ID: task.ID, Service: "web", Seconds: 3}, second, removal)...); err != nil {
			t.Fatal(err)
		}
		if _, known := l.KnownToRestore("web"); known != remains {
			t.Errorf("the backup in %s is known to restore: %t, want %t", target, known, remains)
		}
	}
}
