package plan_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRollbackKeepsWhatAnOperatorHasRestoredSince(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	w.failMigration("v3")
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "ann"})
	other := w.task().Backup
	w.finish("")
	w.rollBack(0, true)
	w.must(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: other, By: "ann"})
	w.finish("")
	w.round()
	w.wantNoRestore()
	w.wantRelease(state.ReleasePaused, other)

	w.must(state.ResumeRollout{Revision: w.Spec.Revision, By: "ann"})
	w.round()
	if task := w.task(); task.Kind != state.TaskRestore || task.Backup == other {
		t.Errorf("the task is %+v", task)
	}
}

func TestDeployWaitsForASlowRestore(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	w.failMigration("v3")
	w.rollBack(0, true)
	w.round()
	w.now = w.now.Add(2 * time.Hour)
	w.round()
	w.must(state.TakeLock{Name: plan.DeployLock(w.Cluster, "next"), Owner: "ci", For: time.Minute})
	if queue := plan.DeployQueue(w.Cluster); !w.Rollout.Stalled || w.task().Kind != state.TaskRestore || queue[0].Awaits == "" {
		t.Errorf("the queue is %+v during %+v", queue, w.Rollout)
	}
}

func TestRollbackWithDataWarnsOfReplacedCodeOnALostHost(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	w.deployShop("v3")
	warnings := func() string {
		p, err := plan.ChooseRollback(w.Cluster, 0, true, w.now)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Join(p.Warnings, "\n")
	}
	if got := warnings(); got != "" {
		t.Errorf("the warnings are %q", got)
	}
	w.Hosts = w.Hosts.Put("b", state.Host{Name: "b", Lost: w.now, Format: state.Format})
	w.Instances = w.Instances.Put("silent", state.Instance{ID: "silent", Service: "web", Revision: "v3", Host: "b", Phase: state.Failed})
	if got := warnings(); !strings.Contains(got, "host b is lost") {
		t.Errorf("the warnings are %q", got)
	}
}
