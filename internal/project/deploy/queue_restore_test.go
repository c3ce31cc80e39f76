package deploy_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// withPendingRestore is a cluster whose open release has yet to restore a backup.
type withPendingRestore struct{ deploy.Cluster }

func (k withPendingRestore) Current() (state.Cluster, <-chan struct{}) {
	c, changed := k.Cluster.Current()
	if c.Rollout.Revision == 1 {
		c.Rollout.Restores = []state.Restore{{Service: "db", Backup: "db-1"}}
	}
	return c, changed
}

func wantConflict(t *testing.T, err error, text string) {
	t.Helper()
	if e, ok := errors.AsType[*exchange.Error](err); !ok || e.Status != 409 || !strings.Contains(e.Message, text) {
		t.Errorf("the deploy returned %v, want a conflict about %q", err, text)
	}
}

func TestOnlyResumeRepeatsARestore(t *testing.T) {
	r, _ := deployer(t)
	deployText(t, r, webAt(1))
	r.Cluster = withPendingRestore{r.Cluster}
	commit(t, r, state.PauseRollout{Revision: 1, Why: "the disk is full"})
	_, err := r.Deploy(t.Context(), webAt(1))
	wantConflict(t, err, "db-1")
	if c, _ := r.Cluster.Current(); !c.Rollout.Paused {
		t.Fatal("a deploy of the same file has repeated the restore")
	}
	deployText(t, r, exchange.Deploy{})
	if c, _ := r.Cluster.Current(); c.Rollout.Paused {
		t.Error("the release is still paused")
	}
}

func TestWaitingDeployDoesNotCancelAFailedRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := deployer(t)
		deployText(t, r, webAt(1))
		r.Cluster = withPendingRestore{r.Cluster}
		go func() {
			_, err := r.Deploy(t.Context(), webAt(2))
			wantConflict(t, err, "db-1")
		}()
		wantQueue(t, r, 1, "job 2: the release of revision 1")
		commit(t, r, state.PauseRollout{Revision: 1, Why: "the disk is full"})
		wantQueue(t, r, 1)
		if _, warnings := deployText(t, r, webAt(3)); !strings.Contains(warnings, "db-1") {
			t.Errorf("a later deploy warns %q", warnings)
		}
	})
}

func TestWaitingEditDoesNotUndoADeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := deployer(t)
		deployText(t, r, webAt(1))
		proceed := make(chan struct{})
		r.BackUp = func(context.Context, state.Cluster, string) error { <-proceed; return nil }
		go func() {
			if _, err := r.Deploy(t.Context(), webAt(2)); err != nil {
				t.Error(err)
			}
		}()
		synctest.Wait()
		go func() {
			_, err := r.Deploy(t.Context(), exchange.Deploy{Text: webAt(1).Text + " # edited", Base: 1})
			wantConflict(t, err, "revision 2")
		}()
		synctest.Wait()
		close(proceed)
		synctest.Wait()
		commit(t, r, state.FinishRollout{Revision: 2})
		wantQueue(t, r, 2)
	})
}
