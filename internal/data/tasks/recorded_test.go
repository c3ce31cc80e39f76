package tasks

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

type fixedText string

func (fixedText) Extension() string { return ".tar" }

func (d fixedText) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	_, err := io.WriteString(to, string(d))
	return backup.Content{Engine: "postgres", Databases: []backup.Database{{Name: "shop"}}}, err
}

// Versions before stateformat.Operations recorded no checksums. Their backups are tested and restored after a
// comparison of their sizes.
func TestBackupsWithoutChecksums(t *testing.T) {
	c, index := state.New(), uint64(0)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	apply := func(cmds ...state.Command) {
		t.Helper()
		var errs []error
		index++
		if c, errs = state.Apply(c, index, state.Proposal{At: now, Commands: cmds}); errors.Join(errs...) != nil {
			t.Fatal(errs)
		}
	}
	dir := t.TempDir()
	spec := state.Spec{Hash: "1", Services: map[string]state.Service{"db": {Name: "db", Hash: "1", Replicas: 1, Backup: &state.Backup{Engine: "postgres", To: []string{dir}}}}}
	apply(
		state.CreateCluster{ID: "c"},
		state.RegisterHost{Name: "new", Address: "10.0.0.1", Format: state.Format},
	)
	apply(state.SetSpec{Spec: spec})
	k := NewRunner(Options{Host: "new"})
	take := func(checksums bool) state.BackupRecord {
		t.Helper()
		now = now.Add(time.Hour)
		apply(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "new"})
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
		if !checksums {
			r.Proof, r.Databases = backup.Proof{}, nil
		}
		apply(state.FinishTask{ID: task.ID, Service: "db", Record: r})
		known, _ := c.FindBackup(m.ID)
		return known
	}
	find := func(r state.BackupRecord, kind state.TaskKind, trust bool) error {
		task := state.Task{Kind: kind, Service: "db", Backup: r.ID, Trust: trust}
		_, _, _, err := k.archives(t.Context(), c, &work{task: task})
		return err
	}

	before, after := take(false), take(true)
	if after.Proof.IsZero() || len(after.Databases) != 1 {
		t.Errorf("the new record is %+v", after)
	}
	for _, r := range []state.BackupRecord{before, after} {
		if err := errors.Join(find(r, state.TaskRestoreTest, false), find(r, state.TaskRestore, true)); err != nil {
			t.Error(err)
		}
	}
	if err := find(before, state.TaskRestore, false); err != nil {
		t.Errorf("without checksums: %v", err)
	}
	if err := find(after, state.TaskRestore, false); err != nil {
		t.Error(err)
	}
	// The few fields in the old record are still compared.
	before.Size++
	if m, err := backup.ReadManifest(t.Context(), storesOf(k.Options).target(c.Spec.Backup, dir), place(c, "db"), before.ID); err != nil || !errors.Is(checkManifest(before, m), backup.ErrReplaced) {
		t.Errorf("another size: %v, %v", err, checkManifest(before, m))
	}
}
