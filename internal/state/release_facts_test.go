package state_test

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func migratingSpec(version string) state.Spec {
	return state.Spec{Hash: version, Services: map[string]state.Service{
		"db":      {Name: "db", Hash: "db", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", BeforeDeploy: true}},
		"migrate": {Name: "migrate", Hash: version, Replicas: 1, Job: &state.Job{Attempts: 1}},
	}}
}

// commitRollbacks commits a rollback with data whose first restore fails, and then a rollback that migrates.
func commitRollbacks(commit func(...state.Command), c *state.Cluster) {
	run := func(begin state.BeginTask, failure string) string {
		begin.Service, begin.Host = "db", "a"
		commit(begin)
		task, _ := c.Tasks.Get("db")
		commit(state.FinishTask{ID: task.ID, Service: "db", Error: failure, Record: &state.BackupRecord{Copies: []string{"/backups"}}})
		return task.Backup
	}
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Format: stateformat.DataFacts})
	commit(state.SetSpec{Spec: migratingSpec("1"), By: "root"}, state.FinishRollout{Revision: 1})
	id := run(state.BeginTask{Kind: state.TaskBackup, Before: 2}, "")
	commit(state.SetSpec{Spec: migratingSpec("2"), Base: 1, By: "root", BackedUp: true, Backups: map[string]string{"db": id}})
	commit(state.FinishRollout{Revision: 2})
	commit(state.RollBack{Revision: 2, To: 1, By: "root", Data: &state.RollbackData{Backups: []string{id}}})
	run(state.BeginTask{Kind: state.TaskRestore, Backup: id}, "no space")
	commit(state.ResumeRollout{Revision: 3, By: "root"})
	run(state.BeginTask{Kind: state.TaskRestore, Backup: id}, "")
	commit(state.FinishRollout{Revision: 3})
	commit(state.RollBack{Revision: 3, To: 2, By: "root"})
	run(state.BeginTask{Kind: state.TaskBackup, Before: 4}, "")
}

func TestWriteRollbackLog(t *testing.T) {
	testenv.OnRequest(t, *writeOldLog, "-write-old-log")
	keepOldLog(t, filepath.Join("testdata", "v13-rollbacks"), commitRollbacks)
}

func TestReleaseFactsWaitForAllHosts(t *testing.T) {
	c, errs := state.Apply(state.New(), 1, state.Proposal{At: epoch, Commands: []state.Command{
		state.RegisterHost{Name: "a", Format: stateformat.DataFacts - 1},
		state.SetSpec{Spec: migratingSpec("1"), By: "root"},
		state.SetSpec{Spec: migratingSpec("2"), Base: 1, By: "root", BackedUp: true, Backups: map[string]string{"db": "db-1"}},
		state.RollBack{Revision: 2, To: 1, By: "root"},
	}})
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
	for r := range c.Releases.Values() {
		if r.Backups != nil || r.Migration != "" {
			t.Errorf("revision %d has facts that an older host lacks: %+v", r.Revision, r)
		}
	}
	if !c.Completed("migrate") || c.Rollout.Index != 0 {
		t.Errorf("the rollback differs from that of an older host: %+v", c.Rollout)
	}
	if err := c.CanPropose(state.RollBack{Data: &state.RollbackData{}}); !errors.Is(err, state.ErrOlderHosts) {
		t.Errorf("proposing a rollback with data: %v", err)
	}
}

func TestProtectionWarnings(t *testing.T) {
	with := func(b *state.Backup, standby bool) state.Spec {
		return state.Spec{Services: map[string]state.Service{"db": {Name: "db", Backup: b, Database: &state.Database{Standby: standby}}}}
	}
	full := with(&state.Backup{Continuous: &state.Continuous{}}, true)
	for want, next := range map[string]state.Spec{
		"db: x-backup is removed, so it is no longer backed up":              with(nil, true),
		"db: x-backup.continuous is removed, so point-in-time recovery ends": with(&state.Backup{}, true),
		"db: its standby is removed, so it can no longer fail over":          with(full.BackupOf("db"), false),
	} {
		if got := state.ProtectionWarnings(full, next); !slices.Equal(got, []string{want}) {
			t.Errorf("got %q, want %q", got, want)
		}
		if got := state.ProtectionWarnings(next, full); got != nil {
			t.Errorf("more protection warns of %q", got)
		}
	}
}
