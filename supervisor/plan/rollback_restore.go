package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/containers/hooks"
	"github.com/supervisord/supervisord/supervisor/state"
)

// A rollback with data replaces the instances before its swaps, so that the site stays up and the replaced
// code never writes to the restored data. If the earlier code cannot start on the damaged data, the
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

// beginRestore commits the swap of a loaded copy, or starts a restore if no copy could be loaded
// ahead. It returns the obstacle, if there is one.
func beginRestore(d *draft, next state.Restore) (obstacle string) {
	task, _ := d.Cluster.Tasks.Get(next.Service)
	started := task.Kind == state.TaskRestore && task.Backup == next.Backup && task.To == ""
	if started && (!task.ForRollback || task.Committed) {
		return ""
	}
	// No instance is stopped for a restore that could not start afterward.
	_, host, err := TaskHost(d.Cluster, TaskOrder{Kind: state.TaskRestore, Backup: next.Backup})
	if err != nil {
		return err.Error()
	}
	release, _ := d.Cluster.Releases.Get(state.ReleaseKey(d.Cluster.Rollout.Revision))
	begin := state.BeginTask{Kind: state.TaskRestore, Service: next.Service, Host: host, Backup: next.Backup, By: release.By}
	var cmd state.Command = begin
	if started {
		cmd = state.CommitSwap{Task: task.ID, Service: task.Service}
	} else if why := makeWayForRestore(d, begin); why != "" {
		return why
	}
	if outdated := outdatedWriters(d.Cluster); len(outdated) > 0 {
		stopForRestore(d, outdated)
		return outdated[0].Name + " still runs a replaced revision"
	}
	if err := d.try(cmd, "a rollback"); err != nil {
		return err.Error()
	}
	return ""
}

// makeWayForRestore returns what a rollback's restore must wait for, or "". A scheduled restore test gives way.
func makeWayForRestore(d *draft, cmd state.BeginTask) string {
	if task, _ := d.Cluster.Tasks.Get(cmd.Service); task.IsScheduledRestoreTest() {
		d.do(state.PostponeRestoreTest{Service: cmd.Service}, "a rollback is waiting")
	}
	restore := state.Task{Kind: cmd.Kind, Service: cmd.Service, Host: cmd.Host, Backup: cmd.Backup}
	switch b, blocked := d.Cluster.BlockerOf(d.Now, d.Cluster.TaskOperations(restore)...); {
	case !blocked:
		return ""
	case b.Kind == state.OperationMigrate:
		return b.Job.Name + " is still running" + abortHint(d.Cluster, b.Job)
	default:
		return b.InProgress()
	}
}

// holdsCopy reports whether a database has a rollback's copy. Its own update then follows the swap.
func holdsCopy(c state.Cluster, service string) bool {
	task, _ := c.Tasks.Get(service)
	s := c.Spec.Services[service]
	return task.ForRollback && (s.Database != nil || s.Backup.OfDatabase())
}

// outdatedWriters returns the instances of other revisions whose containers may still be running. Any
// of them may use the data, because depends_on is optional. Those on lost hosts cannot be waited for.
func outdatedWriters(c state.Cluster) (all []state.Instance) {
	for i := range owned(c, c.Instances) {
		current := i.Revision == c.Spec.Services[i.Service].Hash || i.IsAdopted()
		mayRun := i.Phase != state.Done && !c.OnLostHost(i)
		isServer := i.Role == state.RoleStandby || holdsCopy(c, i.Service)
		if !current && mayRun && !isServer {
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
	if failed(s.Name) || (p.Stage == state.StageDependencies && slices.ContainsFunc(dependencies(d.Cluster.Spec, s.Name), failed)) {
		return true
	}
	timeouts := s.StartTimeout() + s.Update.Delay + s.Drain + s.GracePeriod() + hooks.PostStartTimeout(s) + hooks.PreStopTimeout(s)
	return d.elapsed(later(later(ro.Began, ro.Resumed), p.Since), restorePatience+timeouts)
}
