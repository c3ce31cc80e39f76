package plan_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// wantChoice expects that a rollback with data lists the backups, and that each listed command is accepted.
func (w *world) wantChoice(ids ...string) (hint string) {
	w.t.Helper()
	_, err := plan.ChooseRollback(w.Cluster, 0, true, w.now)
	refusal, refused := errors.AsType[*plan.Refusal](err)
	if !refused {
		w.t.Fatalf("the rollback guesses (%v)", err)
	}
	for _, id := range ids {
		if !strings.Contains(refusal.Hint, "--with-data --backup "+id+"\n") {
			w.t.Errorf("%s is not offered: %s", id, refusal.Hint)
		}
	}
	for _, choice := range plan.RollbackChoices(w.Cluster) {
		p, err := plan.ChooseRollbackWithData(w.Cluster, choice.Revision, []string{choice.Backup.ID}, w.now)
		if err != nil || p.Command.To != choice.Revision || p.Backups[0].ID != choice.Backup.ID {
			w.t.Errorf("the choice %s gives %+v (%v)", choice.Backup.ID, p.Command, err)
		}
	}
	return refusal.Hint
}

func TestBackupFromBeforeRepeatedFailuresIsOffered(t *testing.T) {
	for _, retries := range []int{1, 4, 12} {
		t.Run(fmt.Sprint(retries), func(t *testing.T) {
			w := migrated(t, shopAt("v1")...)
			w.deployShop("v2")
			intact, last := w.failMigration("v3"), ""
			for range retries {
				w.finishRelease()
				w.now = w.now.Add(time.Hour)
				last = w.failMigration("v3")
			}
			w.wantChoice(intact, last)
			w.finishRelease()
			w.wantChoice(intact, w.deployAfterBackup("v3"))
		})
	}
}

func TestBackupsFromBeforeAndAfterAPauseAreOffered(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	w.release(shopAt("v2")...)
	first := w.startMigration("v2")
	w.complete("migrate")
	w.must(state.PauseRollout{Revision: w.Spec.Revision, Why: "a test"})
	w.now = w.now.Add(3 * oneDay)
	second := w.deployAfterBackup("v3")
	if hint := w.wantChoice(first, second); !strings.Contains(hint, "from before revision 3: discards the writes of the last 72h") {
		t.Errorf("the hint is %q", hint)
	}
}

func TestRollbackRejectsAnUnsuitableBackup(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	older, own := w.deployAfterBackup("v2"), w.deployAfterBackup("v3")
	rejects := func(want string, ids ...string) {
		t.Helper()
		if _, err := plan.ChooseRollbackWithData(w.Cluster, 0, ids, w.now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("with %q, the error is %v, want %q", ids, err, want)
		}
	}
	rejects("lacks the migration of revision 3", older)
	rejects("more than one backup of db", older, own)
	rejects("not found", "")
	rejects("point in time", "db@latest")
	w.amendBackup(own, func(b *state.BackupRecord) { b.Unrestorable = "grant it CREATEDB" })
	rejects("CREATEDB")
	rejects("CREATEDB", own)
	w.amendBackup(own, func(b *state.BackupRecord) { b.Damaged = "bad checksum" })
	rejects("bad checksum", own)
}

func TestNamedBackupBringsTheOthersOfItsDeploy(t *testing.T) {
	w := migrated(t, shopAt("v1")...)
	own := w.deployAfterBackup("v2")
	files := state.BackupRecord{ID: "web-1", Service: "web", Engine: state.EngineFiles, Before: 3, Copies: []string{"s3://b"}}
	w.Backups = w.Backups.Put(state.BackupKey("web", files.ID), files)
	target, _ := w.Releases.Get(state.ReleaseKey(2))
	target.Backups["web"] = files.ID
	target.Spec.Services["web"] = state.Service{Name: "web", Backup: &state.Backup{Engine: state.EngineFiles, BeforeDeploy: true}}
	if p, err := plan.ChooseRollbackWithData(w.Cluster, 2, []string{own}, w.now); err != nil || len(p.Backups) != 2 || p.Backups[1].ID != own {
		t.Errorf("the rollback restores %+v (%v)", p.Backups, err)
	}
	manual := w.backUpNow()
	if _, err := plan.ChooseRollbackWithData(w.Cluster, 2, []string{manual}, w.now); err == nil || !strings.Contains(err.Error(), "web has no backup") {
		t.Errorf("the error is %v", err)
	}
}
