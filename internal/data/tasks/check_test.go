package tasks

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRestoreCheck(t *testing.T) {
	c, index, now := state.New(), uint64(0), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	apply := func(cmds ...state.Command) {
		t.Helper()
		var errs []error
		index++
		if c, errs = state.Apply(c, index, state.Proposal{At: now, Commands: cmds}); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	dir := t.TempDir()
	apply(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", Format: state.Format})
	for i, b := range []*state.Backup{nil, {Engine: "redis", To: []string{dir}}, {Engine: "postgres", To: []string{dir}}} {
		hash := strings.Repeat("1", i+1)
		apply(state.SetSpec{Base: uint64(i), By: "a test", Spec: state.Spec{Hash: hash, Services: map[string]state.Service{"db": {Name: "db", Hash: hash, Replicas: 1, Backup: b}}}})
	}
	k := NewRunner(Options{Host: "a"})
	apply(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	task, _ := c.Tasks.Get("db")
	job := backup.Job{Place: place(c, "db"), ID: task.Backup, Targets: storesOf(k.Options).targets(c, "db", []string{dir}), Dumper: fixedText("rows"), Now: func() time.Time { return now }}
	m, copies, err := job.Run(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	r, err := record(c, m, backup.Signer{}, copies)
	if err != nil {
		t.Fatal(err)
	}
	apply(state.FinishTask{ID: task.ID, Service: "db", Record: r})

	// No instance of db is ready, as after a bad release.
	check := func(revision uint64) error {
		t.Helper()
		to, events := state.RestoreCheck(revision), c.LastEvent
		service, host, err := plan.TaskHost(c, plan.TaskOrder{Kind: state.TaskRestore, Backup: m.ID, To: to})
		if err != nil {
			t.Fatal(err)
		}
		apply(state.BeginTask{Kind: state.TaskRestore, Service: service, Host: host, Backup: m.ID, To: to})
		task, _ := c.Tasks.Get("db")
		done := state.FinishTask{ID: task.ID, Service: "db"}
		err = k.restore(t.Context(), c, &work{task: task, progress: &backup.Progress{}}, &done)
		if apply(done); c.LastEvent != events {
			t.Errorf("a check is reported as a restore: %+v", c.EventsAfter(events))
		}
		return err
	}
	if err := check(3); err != nil {
		t.Errorf("an intact backup: %v", err)
	}
	for revision, want := range map[uint64]string{1: "no x-backup key in revision 1", 2: "redis", 9: "does not exist"} {
		if err := check(revision); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("revision %d: %v, want %q", revision, err, want)
		}
	}
	if err := os.Truncate(filepath.Join(dir, "c", "db", m.File), m.Size-1); err != nil {
		t.Fatal(err)
	}
	if err := check(3); !errors.Is(err, backup.ErrDamaged) {
		t.Errorf("a truncated backup: %v", err)
	}
}
