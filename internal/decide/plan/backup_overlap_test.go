package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestOverlappingDeployDoesNotReplaceTheBackupBeforeARelease(t *testing.T) {
	for name, startsFirst := range map[string]bool{"starts before the commit": true, "starts after the commit": false} {
		t.Run(name, func(t *testing.T) {
			db := database(func(b *state.Backup) { b.BeforeDeploy, b.Keep = true, backup.Retention{Last: 1} })
			w := migrated(t, db, migration("v1", 1), app("v1"))
			target, _ := w.Releases.Get(state.ReleaseKey(w.Spec.Revision))
			backUp := state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "ci", Before: target.Revision + 1}
			w.must(backUp)
			intact := w.task().Backup
			w.finish("")

			w.now = w.now.Add(time.Second)
			spec := state.Spec{Hash: "v2", Services: map[string]state.Service{"db": db, "migrate": migration("v2", 1), "web": app("v2")}}
			commit := state.SetSpec{Spec: spec, Base: target.Revision, By: "ci", BackedUp: true}
			if startsFirst {
				w.must(backUp, commit)
			} else {
				w.must(commit)
				w.round()
				if _, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{backUp}}); errs[0] == nil {
					t.Error("a backup for the active revision has started")
				}
			}
			w.round()
			if line := w.line(); line.Backup.Count > 0 || line.Failed > 0 {
				t.Errorf("the canceled backup counts as a failure: %+v", line)
			}
			if task, running := w.Tasks.Get("db"); running && task.Kind == state.TaskBackup {
				w.finish("")
			}

			if data, err := plan.RollbackBackups(w.Cluster, target); err != nil || len(data) != 1 || data[0].ID != intact {
				t.Errorf("a rollback restores %+v (%v), want %s", data, err, intact)
			}
			for _, e := range w.ExpiredBackups("db", w.now) {
				if e.ID == intact && e.Hold != state.HeldByRevision {
					t.Errorf("%s has expired with the hold %q", intact, e.Hold)
				}
			}
			w.wantRelease(state.ReleaseRolling, "")
		})
	}
}
