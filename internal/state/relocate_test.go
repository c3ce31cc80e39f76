package state_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// keepMoveLog moves a database's data to another host, and recovers it on the
// first host after the second is lost.
func keepMoveLog(t *testing.T, commit func(...state.Command), now func() state.Cluster) {
	t.Helper()
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 3}
	other := host
	other.Name = "b"
	commit(state.CreateCluster{ID: "c1"}, host, other)
	commit(state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{
		"db": {Name: "db", Hash: "1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", To: []string{"s3://b"}}},
	}}})
	run := func(on string) (id string) {
		commit(state.Place{Service: "db", Slot: 1, Host: on, Revision: "1"})
		id, _, _ = now().Instances.First()
		commit(state.Observe{ID: id, Phase: state.Ready, Container: "c"})
		return id
	}
	task := func() string {
		task, _ := now().Tasks.Get("db")
		return task.ID
	}
	id := run("a")
	commit(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"})
	commit(state.FinishTask{ID: task(), Service: "db", Record: &state.BackupRecord{Engine: "postgres", Copies: []string{"s3://b"}, Rows: 3}})
	commit(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b", By: "root"})
	commit(state.VacateService{Task: task(), Service: "db"})
	commit(state.Drain{ID: id, Why: "its data is being moved to b"})
	commit(state.Gone{ID: id})
	commit(state.FinishTask{ID: task(), Service: "db", Detail: "12 bytes"})
	run("b")
	commit(state.LoseHost{Name: "b", Why: "silent"})
	_, backup, _ := now().Backups.First()
	commit(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "a", Backup: backup.ID, By: "root"})
	commit(state.FinishTask{ID: task(), Service: "db", Detail: "3 rows"})
}

// relocation returns the log of keepMoveLog, truncated to the given number of
// entries.
func relocation(t *testing.T, entries int) *log {
	t.Helper()
	l := &log{Cluster: state.New(), now: epoch}
	keepMoveLog(t, func(cmds ...state.Command) {
		t.Helper()
		if int(l.index) == entries {
			return
		}
		if err := errors.Join(l.apply(cmds...)...); err != nil {
			t.Fatal(err)
		}
	}, func() state.Cluster { return l.Cluster })
	return l
}

// The number of entries after which each stage is reached.
const (
	backedUp   = 6
	moving     = 7
	vacated    = 8
	emptied    = 10
	moved      = 11
	lost       = 14
	recovering = 15
	recovered  = 16
)

func (l *log) home() string {
	home, _ := l.Homes.Get("db")
	return home.Host
}

func (l *log) last() (e state.Event) {
	for e = range l.Events.Values() {
	}
	return e
}

func TestDataHasOneHostAtAnyTime(t *testing.T) {
	for _, c := range []struct {
		name    string
		entries int
		home    string
		last    state.EventKind
	}{
		{"before", backedUp, "a", state.EventBackupDone},
		{"as long as it is copied", emptied, "a", state.EventInstanceGone},
		{"moved", moved, "b", state.EventDataMoved},
		{"while it is recovered", recovering, "b", state.EventDataLeaving},
		{"recovered", recovered, "a", state.EventDataRecovered},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := relocation(t, c.entries)
			last := l.last()
			if l.home() != c.home || last.Kind != c.last {
				t.Errorf("it is on %s after %s, want %s after %s", l.home(), last.Kind, c.home, c.last)
			}
		})
	}
	if l := relocation(t, recovered); l.Instances.Len() > 0 {
		t.Error("the instance of the lost host is still wanted")
	}
}

func TestNoInstanceRunsDuringDataMove(t *testing.T) {
	l := relocation(t, emptied)
	for _, host := range []string{"a", "b"} {
		errs := l.apply(state.Place{Service: "db", Slot: 1, Host: host, Revision: "1"})
		if !errors.Is(errs[0], state.ErrRefused) || !strings.Contains(errs[0].Error(), "being moved to b") {
			t.Errorf("on %s: %v", host, errs[0])
		}
	}
}

// A task that does not complete changes nothing.
func TestIncompleteDataMoveChangesNothing(t *testing.T) {
	for _, c := range []struct {
		name    string
		entries int
		before  []state.Command
		finish  state.FinishTask
		want    string
	}{
		{"the copy fails", emptied, nil, state.FinishTask{Error: "no space left"}, "no space left"},
		{"the service still runs", vacated, nil, state.FinishTask{}, "db-1 is still there"},
		{"its host is lost", emptied, []state.Command{state.LoseHost{Name: "a"}}, state.FinishTask{}, "host a, which has the data, is lost"},
		{"the lost host returns", recovering, []state.Command{state.HostReturned{Name: "b"}}, state.FinishTask{}, "host b is there, so its data of db stays in use"},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := relocation(t, c.entries)
			home := l.home()
			task, _ := l.Tasks.Get("db")
			c.finish.ID, c.finish.Service = task.ID, "db"
			if err := errors.Join(l.apply(append(c.before, c.finish)...)...); err != nil {
				t.Fatal(err)
			}
			r, _ := l.TaskResultOf(task.ID)
			last := l.last()
			if l.home() != home || r.Error != c.want || last.Kind != state.EventDataStays {
				t.Errorf("it is on %s after %s: %q, want %q", l.home(), last.Kind, r.Error, c.want)
			}
		})
	}
}

func TestInvalidDataMovesAreRejected(t *testing.T) {
	for _, c := range []struct {
		name    string
		entries int
		cmd     state.BeginTask
		want    string
	}{
		{"to where it is", backedUp, state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "a"}, "is already on a"},
		{"of no service", backedUp, state.BeginTask{Kind: state.TaskMove, Service: "x", Host: "b"}, "is not a stateful service"},
		{"twice", moving, state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"}, "a move of db is in progress"},
		{"to a lost host", lost, state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"}, "host b is lost"},
		{"recovered beside what is there", backedUp, state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b"}, "host a is there"},
		{"recovered from nothing", lost, state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "a", Backup: "x"}, "backup x not found"},
	} {
		t.Run(c.name, func(t *testing.T) {
			errs := relocation(t, c.entries).apply(c.cmd)
			if !errors.Is(errs[0], state.ErrRefused) || !strings.Contains(errs[0].Error(), c.want) {
				t.Errorf("error %v, want one about %q", errs[0], c.want)
			}
		})
	}
	l := founded(t)
	l.apply(state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Version: "1", Format: 2})
	if err := l.CanPropose(state.BeginTask{Kind: state.TaskMove}); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("hosts of an older version: %v", err)
	}
}
