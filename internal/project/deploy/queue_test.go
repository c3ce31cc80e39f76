package deploy_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

func webAt(version int) exchange.Deploy {
	return exchange.Deploy{Text: fmt.Sprintf("services: {web: {image: 'web:%d'}}", version), By: fmt.Sprint("job ", version)}
}

func commit(t *testing.T, r *deploy.Releases, cmd state.Command) {
	t.Helper()
	if err := r.Cluster.Propose(t.Context(), cmd); err != nil {
		t.Fatal(err)
	}
}

func wantQueue(t *testing.T, r *deploy.Releases, revision uint64, want ...string) {
	t.Helper()
	synctest.Wait()
	c, _ := r.Cluster.Current()
	var got []string
	for _, turn := range plan.DeployQueue(c) {
		got = append(got, turn.Lock.Owner+": "+turn.Awaits)
	}
	if c.Spec.Revision != revision || !slices.Equal(got, want) {
		t.Fatalf("revision %d has the queue %q, want %d and %q", c.Spec.Revision, got, revision, want)
	}
}

func TestOverlappingDeploysSucceedInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := deployer(t)
		deployText(t, r, webAt(1))
		proceed := make(chan struct{})
		r.TakeBackups = func(_ context.Context, _ state.Cluster, by string) (map[string]string, error) {
			<-proceed
			return map[string]string{"db": "for " + by}, nil
		}
		for version := 2; version <= 4; version++ {
			go func() {
				if done, err := r.Deploy(t.Context(), webAt(version)); err != nil || done.Revision != uint64(version) {
					t.Errorf("job %d got revision %d: %v", version, done.Revision, err)
				}
			}()
			synctest.Wait()
		}
		time.Sleep(time.Hour)
		wantQueue(t, r, 1, "job 2: ", "job 3: an earlier deploy (job 2)", "job 4: an earlier deploy (job 3)")
		close(proceed)
		wantQueue(t, r, 2, "job 3: the release of revision 2", "job 4: an earlier deploy (job 3)")
		commit(t, r, state.FinishRollout{Revision: 2})
		wantQueue(t, r, 3, "job 4: the release of revision 3")
		commit(t, r, state.PauseRollout{Revision: 3, Why: "it fails"})
		wantQueue(t, r, 4)

		c, _ := r.Cluster.Current()
		for replaced := range c.Releases.Values() {
			if want := fmt.Sprint("for job ", replaced.Revision+1); replaced.Revision < 4 && replaced.Backups["db"] != want {
				t.Errorf("revision %d has the backups %v, want the one %s", replaced.Revision, replaced.Backups, want)
			}
		}
	})
}

func TestDeadOrCanceledDeployBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := deployer(t)
		c, _ := r.Cluster.Current()
		commit(t, r, state.TakeLock{Name: plan.DeployLock(c, "dead"), Owner: "a dead host", For: 30 * time.Second})
		commit(t, r, state.TakeLock{Name: plan.DeployLock(c.In("other"), "slow"), Owner: "another project", For: 10 * time.Minute})
		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := r.Deploy(impatient, webAt(1)); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the canceled deploy returned %v", err)
		}
		wantQueue(t, r, 0, "a dead host: ")
		began := time.Now()
		deployText(t, r, webAt(2))
		if c, _ := r.Cluster.Current(); time.Since(began) > 35*time.Second || c.Locks.Len() != 1 {
			t.Errorf("the deploy took %s and left %d locks", time.Since(began), c.Locks.Len())
		}
	})
}

func TestRejectedDeployTakesNoBackup(t *testing.T) {
	r, _ := deployer(t)
	deployText(t, r, webAt(1))
	r.BackUp = func(context.Context, state.Cluster, string) error {
		t.Error("a backup was taken")
		return nil
	}
	canary := webAt(2)
	canary.Canary = 0.1
	if _, err := r.Deploy(t.Context(), canary); !errors.Is(err, state.ErrRefused) {
		t.Errorf("a canary without a site returned %v", err)
	}
}
