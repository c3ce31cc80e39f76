package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/containers/hooks"
	"github.com/supervisord/supervisord/supervisor/state"
)

// A rollback with data replaces the instances first, so that the site stays up and the replaced code
// never writes to the restored data. If the earlier code cannot start on the damaged data, the
// replaced code is stopped without a successor, and the restore ends the outage.

// restorePatience is how long a service's rollback may go without advancing, in addition to its
// timeouts, before its outdated instances are stopped for the restore.
const restorePatience = 2 * time.Minute

// restoreForRollback starts the next restore that the rollout waits for.
func restoreForRollback(d *draft) {
	ro := d.Cluster.Rollout
	if !ro.Active() || len(ro.Restores) == 0 {
		return
	}
	next := ro.Restores[0]
	if why := beginRestore(d, next); why != "" {
		d.pend(next.Service, fmt.Sprintf("the restore of %s is waiting: %s", next.Backup, why))
	} else {
		d.pend(next.Service, "its data is being restored from "+next.Backup)
	}
}

// beginRestore starts a restore unless it is running. It returns the obstacle, if there is one.
func beginRestore(d *draft, next state.Restore) (obstacle string) {
	task, busy := d.Cluster.Tasks.Get(next.Service)
	if busy && task.Kind == state.TaskRestore && task.Backup == next.Backup && task.To == "" {
		return ""
	}
	// No instance is stopped for a restore that could not start afterward.
	_, host, err := TaskHost(d.Cluster, TaskOrder{Kind: state.TaskRestore, Backup: next.Backup})
	if err != nil {
		return err.Error()
	}
	if jobs := runningJobs(d.Cluster); len(jobs) > 0 {
		return jobs[0].Name + " is still running" + abortHint(d.Cluster, jobs[0])
	}
	if busy && !(task.IsScheduledRestoreTest() && d.do(state.PostponeRestoreTest{Service: next.Service}, "a rollback is waiting")) {
		return "task " + task.ID + " is still running"
	}
	if outdated := outdatedWriters(d.Cluster); len(outdated) > 0 {
		stopForRestore(d, outdated)
		return outdated[0].Name + " still runs a replaced revision"
	}
	release, _ := d.Cluster.Releases.Get(state.ReleaseKey(d.Cluster.Rollout.Revision))
	if !d.do(state.BeginTask{Kind: state.TaskRestore, Service: next.Service, Host: host, Backup: next.Backup, By: release.By}, "a rollback") {
		return host + " cannot start it now"
	}
	return ""
}

// outdatedWriters returns the instances of other revisions whose containers may still be running. Any
// of them may use the data, because depends_on is optional. Those on lost hosts cannot be waited for.
func outdatedWriters(c state.Cluster) (all []state.Instance) {
	for i := range owned(c, c.Instances) {
		current := i.Revision == c.Spec.Services[i.Service].Hash || i.IsAdopted()
		if !current && i.Phase != state.Done && i.Role != state.RoleStandby && !c.OnLostHost(i) {
			all = append(all, i)
		}
	}
	return all
}

// stopForRestore drains the outdated instances that the rollback will not replace before the restore.
// Databases and runs of jobs are never interrupted.
func stopForRestore(d *draft, outdated []state.Instance) {
	isDefined := func(i state.Instance) bool { _, defined := d.Cluster.Spec.Services[i.Service]; return defined }
	for _, i := range outdated {
		s := d.Cluster.Spec.Services[i.Service]
		switch {
		case !i.Active() && i.Phase != state.Parked, i.Role == state.RoleJob:
		case s.Database != nil || s.Backup.OfDatabase(), i.Phase == state.Starting && worksOnData(d.Cluster, i):
		case isDefined(i) && rollbackIsStuck(d, s), !slices.ContainsFunc(outdated, isDefined):
			d.do(state.Drain{ID: i.ID, Why: "it must not write to the data that the rollback restores"}, "data is restored")
		}
	}
}

// rollbackIsStuck reports whether the rollback's instances of a service, or of a dependency that it
// waits for, have failed or are overdue.
func rollbackIsStuck(d *draft, s state.Service) bool {
	ro := d.Cluster.Rollout
	p, _ := d.Cluster.Progress.Get(s.Name)
	failed := func(name string) bool { return ro.Failed[name] > 0 }
	if failed(s.Name) || p.Stage == state.StageDependencies && slices.ContainsFunc(dependencies(d.Cluster.Spec, s.Name), failed) {
		return true
	}
	timeouts := s.StartTimeout() + s.Update.Delay + s.Drain + s.GracePeriod() + hooks.PostStartTimeout(s) + hooks.PreStopTimeout(s)
	return d.elapsed(later(later(ro.Began, ro.Resumed), p.Since), restorePatience+timeouts)
}
