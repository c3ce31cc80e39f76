package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// The replaced code must never write to the restored data, so it stops before the swaps: first the services that
// answer no requests, and then all others together, once their successors are ready. If the earlier code cannot
// start on the damaged data, the replaced code is stopped without a successor, and the restore ends the outage.

// restorePatience is how long a service's rollback may go without advancing, in addition to its
// timeouts, before its outdated instances are stopped for the restore.
const restorePatience = 2 * time.Minute

// restoreForRollback starts the next restore that the rollout waits for.
func (r *round) restoreForRollback() {
	ro := r.Cluster.Rollout
	if !ro.Active() || len(ro.Restores) == 0 {
		return
	}
	next := ro.Restores[0]
	if why := r.beginRestore(next); why != "" {
		r.pend(next.Service, fmt.Sprintf("the restore of %s is waiting: %s", next.Backup, why))
	} else {
		r.pend(next.Service, "its data is being restored from "+next.Backup)
	}
}

// beginRestore commits the swap of a loaded copy, or starts a restore if no copy could be loaded
// ahead. It returns the obstacle, if there is one.
func (r *round) beginRestore(next state.Restore) (obstacle string) {
	d := r.draft
	task, _ := d.Cluster.Tasks.Get(next.Service)
	started := task.Kind == state.TaskRestore && task.Backup == next.Backup && task.To == ""
	if started && (!task.ForRollback || task.Committed || len(task.Set) > 0) {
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
		return r.stopForRestore(outdated)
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

// stopForRestore drains the outdated instances whose turn has come, and returns what the restore waits for.
// Databases and runs of jobs are never interrupted.
func (r *round) stopForRestore(outdated []state.Instance) string {
	const why = "it must not write to the data that the rollback restores"
	c := r.Cluster
	isDefined := func(i state.Instance) bool { _, defined := c.Spec.Services[i.Service]; return defined }
	var first, last []state.Instance
	for _, i := range outdated {
		s := c.Spec.Services[i.Service]
		owner, _ := c.Instances.Get(i.Owner)
		if c.ServesUntilSwap(i) {
			last = append(last, i)
			continue
		}
		if isDefined(i) && !c.ServesUntilSwap(owner) {
			first = append(first, i)
		}
		isWorker := c.AwaitsSwap() && i.Owner == "" && !s.Stateful && !c.Spec.AnswersRequests(i.Service)
		switch {
		case !i.Active() && i.Phase != state.Parked, i.Role == state.RoleJob, c.ServesUntilSwap(owner):
		case s.Database != nil || s.Backup.OfDatabase(), i.Phase == state.Starting && worksOnData(c, i):
		case isDefined(i) && ((isWorker && !r.successorsAreComing(s)) || rollbackIsStuck(r.draft, s)), !slices.ContainsFunc(outdated, isDefined):
			r.do(state.Drain{ID: i.ID, Why: why}, "data is restored")
		}
	}
	if len(first) > 0 {
		return first[0].Name + " still runs a replaced revision"
	}
	for _, i := range last {
		r.makeWayForSuccessor(i)
	}
	for _, i := range last {
		if r.successorsAreComing(c.Spec.Services[i.Service]) {
			return "the earlier code of " + i.Service + " is starting"
		}
	}
	for _, i := range last {
		r.do(state.Drain{ID: i.ID, Why: why}, "data is restored")
	}
	return outdated[0].Name + " still runs a replaced revision"
}

// successorsBeforeSwap returns how many instances of the earlier code start while the replaced code serves. A
// stop-first service has no extra containers, so half of them serve before the swap, and half after it.
func (r *round) successorsBeforeSwap(s state.Service) int {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	switch {
	case s.Stateful || r.hasStatefulSidecar(s) || rollbackIsStuck(r.draft, s):
		return 0
	case !s.Update.StopFirst:
		return scale.Wanted()
	case s.Update.Parallelism >= scale.Wanted():
		return 0
	default:
		return scale.Wanted() / 2
	}
}

// makeWayForSuccessor drains an instance that would serve until the swap, if a successor needs its place.
func (r *round) makeWayForSuccessor(i state.Instance) {
	s := r.Cluster.Spec.Services[i.Service]
	successors := r.successorsBeforeSwap(s)
	if successors == 0 {
		return
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	keep := scale.Wanted()
	serving := servingUntilSwap(r.Cluster, s.Name)
	sharesHost := func(other state.Instance) bool { return other.Host == i.Host && other.ID != i.ID }
	switch {
	case s.Update.StopFirst:
		keep -= successors
	case s.Global && !slices.ContainsFunc(serving, sharesHost):
		return
	}
	if len(serving) > keep {
		r.do(state.Drain{ID: i.ID, Why: definitionChanged, KeepReady: keep}, "outdated")
	}
}

// successorsAreComing reports whether more instances of the earlier code will be ready while the replaced code serves.
func (r *round) successorsAreComing(s state.Service) bool {
	missing := r.successorsBeforeSwap(s)
	if missing == 0 {
		return false
	}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash {
			if missing--; i.Phase != state.Ready {
				return true
			}
		}
	}
	return missing > 0 && (r.leaving(s) > 0 || r.findsRoom(s)) && !slices.ContainsFunc(r.Cluster.Rollout.Services, r.isDownForRoom)
}

// findsRoom reports whether a new instance fits now or soon. A Docker that does not respond may only be restarting.
func (r *round) findsRoom(s state.Service) bool {
	for h := range r.Cluster.Hosts.Values() {
		if !h.IsLost() && s.Eligible(h) && (!r.free.hasEngine(h.Name) || r.fitsGlobalSuccessor(s, h.Name)) {
			return true
		}
	}
	host, _ := r.choose(s)
	return host != "" || r.roomComing(s) != ""
}

// fitsGlobalSuccessor reports whether a host lacks the current revision of a global service, and has room for it.
// choose offers no occupied host before the service's turn in the release.
func (r *round) fitsGlobalSuccessor(s state.Service, host string) bool {
	isCurrent := func(i state.Instance) bool { return i.Revision == s.Hash }
	return s.Global && !slices.ContainsFunc(r.byHost(s)[host], isCurrent) && r.lacksGlobal(r.withSidecars(s), host) == ""
}

// isDownForRoom reports whether a stateful service has stopped, and its successor waits for capacity. It has the
// first claim on any that is free.
func (r *round) isDownForRoom(name string) bool {
	s := r.Cluster.Spec.Services[name]
	scale, _ := r.Cluster.Scales.Get(name)
	return s.Stateful && !s.Once() && scale.Wanted() > 0 && r.count(s).active == 0 && !r.findsRoom(s)
}

// servingUntilSwap returns the instances of a service that keep their clients until a rollback's swap.
func servingUntilSwap(c state.Cluster, service string) []state.Instance {
	if len(c.Rollout.Restores) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Collect(c.Replicas(service)), func(i state.Instance) bool { return !c.ServesUntilSwap(i) })
}

// awaitsRestoredStorage returns why a service does not start on storage that a committed swap is about to replace, or "".
func awaitsRestoredStorage(c state.Cluster, s state.Service) string {
	for _, next := range c.Rollout.Restores {
		t, _ := c.Tasks.Get(next.Service)
		t.Storage = c.Spec.BackedUpStorage(next.Service)
		if t.Committed && c.Spec.BackupOf(next.Service).SwapsStorage() && c.StoppedBy(t, s.Name) {
			return "its data is being restored from " + t.Backup
		}
	}
	return ""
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
	timeouts := s.StartTimeout() + s.Update.Delay + s.Drain + s.GracePeriod() + state.PostStartTimeout(s) + state.PreStopTimeout(s)
	return d.elapsed(later(later(ro.Began, ro.Resumed), p.Since), restorePatience+timeouts)
}
