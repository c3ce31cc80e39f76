package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// advanceStages moves each release and restart through its stages, as far as the state
// allows.
func (r *round) advanceStages() {
	var updating []state.Service
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		if r.Cluster.Updating(name) {
			recorded, _ := r.Cluster.Progress.Get(name)
			r.stages[name] = recorded.Stage
			updating = append(updating, r.Cluster.Spec.Services[name])
		}
	}
	// One service's progress can end the wait of another.
	for advanced := true; advanced; {
		advanced = false
		for _, s := range updating {
			for r.stages[s.Name] != state.StageVerdict && r.stageComplete(s) {
				r.stages[s.Name] = r.stages[s.Name].Next()
				advanced = true
			}
		}
	}
	for _, s := range updating {
		cmd := state.AdvanceStage{Service: s.Name, Revision: r.Cluster.Spec.Revision, Stage: r.stages[s.Name]}
		if cmd.Stage == state.StageReplacement {
			cmd.Left = stepsLeft(r.Cluster, s)
		}
		if was, _ := r.Cluster.Progress.Get(s.Name); !isSuspended(r.Cluster, s) && (cmd.Stage != was.Stage || cmd.Left < was.Left) {
			r.do(cmd, "its update has advanced")
		}
	}
}

// stageComplete reports whether a service can leave its current stage. If the service is
// waiting for something else, it records the reason.
func (r *round) stageComplete(s state.Service) bool {
	if isSuspended(r.Cluster, s) {
		return false
	}
	why := ""
	switch r.stages[s.Name] {
	case state.StageBackups:
		why = cmp.Or(awaitsBackups(r.Cluster, s), awaitsOwedBackup(r.Cluster, s), awaitsImageFiles(r.Cluster, s), awaitsBaseline(r.draft, s))
	case state.StageJobs:
		why = r.awaitsJobs(s)
	case state.StageDependencies:
		// Another operation may have started on this service's data while the service was waiting.
		why = cmp.Or(r.awaitsDependencies(s), imagefiles.AwaitsRefresh(r.Cluster, s))
		if why == "" {
			why = r.updateAwaitsTurn(s)
		}
	case state.StageReplacement:
		return r.complete(s)
	case state.StageMonitoring:
		return r.converged(s)
	}
	r.waits[s.Name] = why
	return why == ""
}

// isSuspended reports whether a service belongs to a failed release that is waiting for an
// operator. A first release has nothing to protect, so its services keep trying.
func isSuspended(c state.Cluster, s state.Service) bool {
	ro := c.Rollout
	return ro.Paused && ro.Good != 0 && ro.Of(s.Name)
}

// held reports whether a service's update may not replace any instance now.
func (r *round) held(s state.Service) bool {
	// A restart that this round has caused has no stage yet.
	if updating := r.Cluster.Updating(s.Name); !updating || r.stages[s.Name].Before(state.StageReplacement) || isSuspended(r.Cluster, s) {
		return updating
	}
	// A failed first release keeps whatever an earlier attempt has left running.
	if r.Cluster.Rollout.Paused && r.Cluster.Rollout.Of(s.Name) {
		for i := range r.Cluster.Replicas(s.Name) {
			if i.Phase == state.Ready && superseded(s, i) {
				return true
			}
		}
	}
	return false
}

// mayReplace reports whether a service's update may replace its instances. That continues
// after the replacement stage, because a repair may bring an old instance back.
func (r *round) mayReplace(s state.Service) bool {
	return !r.stages[s.Name].Before(state.StageReplacement) && !r.held(s)
}

// stepsLeft returns the number of steps that remain in the replacement of a service: old
// instances to remove, and new ones to get working.
func stepsLeft(c state.Cluster, s state.Service) int {
	scale, _ := c.Scales.Get(s.Name)
	old := 0
	missing := scale.Wanted()
	for i := range c.Replicas(s.Name) {
		switch {
		case !i.Active():
		case superseded(s, i) || i.Resizing:
			old++
		case i.Phase == state.Ready:
			missing--
		}
	}
	return old + max(0, missing)
}

// superseded reports whether an update of a service replaces an instance.
func superseded(s state.Service, i state.Instance) bool {
	return i.Revision != s.Hash || i.Restart != "" || i.ResizeError != ""
}

// awaitsBackups returns why a service must wait for the release's backups, or "".
func awaitsBackups(c state.Cluster, s state.Service) string {
	if ro := c.Rollout; ro.Of(s.Name) && len(ro.Backups) > 0 {
		return "waiting for the backup of " + ro.Backups[0] + " before the release"
	}
	return ""
}

// awaitsJobs returns why a service must wait for a job, or "".
func (r *round) awaitsJobs(s state.Service) string {
	if ro := r.Cluster.Rollout; !ro.Of(s.Name) || ro.Back {
		// Restarts and rollbacks run no jobs.
		return r.updateAwaitsTurn(s)
	}
	for _, i := range runningJobs(r.Cluster) {
		// Two migrations never run side by side, even if the job has been renamed.
		run, _ := r.Cluster.Jobs.Get(s.Name)
		reused := i.Service == s.Name && i.Revision == s.Hash && !i.PlacedAt.Before(run.Due)
		if s.Once() && !s.Scheduled() && earlierRun(r.Cluster, i) && !reused {
			return waitingForEarlierRun(i) + abortHint(r.Cluster, i)
		}
	}
	for _, d := range s.DependsOn {
		// docker compose has run the job for the containers that were adopted from it.
		ranBefore := hasAdopted(r.Cluster, s.Name) && jobOfCompose(r.Cluster, r.Cluster.Spec.Services[d.Service]) != ""
		if d.Completed && !r.Cluster.Completed(d.Service) && !ranBefore {
			return openJob(r.Cluster, d.Service)
		}
	}
	return r.updateAwaitsTurn(s)
}

// abortHint tells how to end the run of a job that is on a lost host, or that is no longer in the
// compose file, which supervisord stop does not know.
func abortHint(c state.Cluster, i state.Instance) string {
	if c.OnLostHost(i) {
		return fmt.Sprintf(" (its host %s is lost; if the host will not return, power it off and run supervisord hosts remove %[1]s)", i.Host)
	}
	if _, defined := c.Spec.Services[i.Service]; defined {
		return ""
	}
	return fmt.Sprintf(" (to abort it, run docker stop %s on %s)", i.Name, i.Host)
}

// backupPatience is how long a release that changes a database, or a dependency of it, waits
// for it to be ready for its backup. The release may be the only way to repair it.
const backupPatience = time.Minute

// backUpBeforeRelease starts the backups that the rollout waits for.
func backUpBeforeRelease(d *draft) {
	ro := d.Cluster.Rollout
	if !ro.Active() {
		return
	}
	release, _ := d.Cluster.Releases.Get(state.ReleaseKey(ro.Revision))
	for _, name := range ro.Backups {
		task, busy := d.Cluster.Tasks.Get(name)
		if busy && task.IsScheduledRestoreTest() {
			busy = !d.do(state.PostponeRestoreTest{Service: name}, "a release is waiting")
		}
		scale, isService := d.Cluster.Scales.Get(name)
		host := ServingHost(d.Cluster, name)
		if host == "" && scale.Asleep {
			// The task wakes the service and waits for it.
			host = DataHost(d.Cluster, name)
		}
		skip := state.SkipReleaseBackup{Revision: ro.Revision, Service: name, Later: canPostponeBackup(d.Cluster, name)}
		repairs := slices.ContainsFunc(append(dependencies(d.Cluster.Spec, name), name), ro.Of)
		// Only before_deploy promises a backup from before the database's own update.
		impatient := skip.Later && !d.Cluster.Spec.BackupOf(name).BeforeDeploy
		switch waiting := d.backupAwaitsTurn(name, host); {
		case busy:
		case hasOnlyNewStorage(d.Cluster, name):
			skip.Why = "the release changes its storage"
			skip.Later = false
			d.do(skip, skip.Why)
		case skip.Later && awaitsNewLogin(d.Cluster, name):
			skip.Why = "the release changes its password"
			d.do(skip, skip.Why)
		case waiting != "":
			d.pend(name, "the backup before the release is "+waiting)
		case host != "":
			cmd := state.BeginTask{Kind: state.TaskBackup, Service: name, Host: host, By: release.By, Before: ro.Revision}
			d.do(cmd, "before the release")
		case isService && scale.Wanted() == 0:
			skip.Why = "it is stopped"
			d.do(skip, skip.Why)
		case impatient || (repairs && !d.Now.Before(ro.Began.Add(backupPatience))):
			skip.Why = "it is down, and the release may be its repair"
			d.do(skip, skip.Why)
		default:
			d.pend(name, "the backup before the release is waiting for "+backupAwaits(d.Cluster, name))
		}
	}
}

// canPostponeBackup reports whether a service can start first, and then have its backup before anything
// changes its data. Files that cannot be read now are missing, or have yet to be created.
func canPostponeBackup(c state.Cluster, service string) bool {
	b := c.Spec.BackupOf(service)
	required := b.BeforeDeploy || c.Spec.BacksUpBeforeMigration(service)
	unplaced := b.OfFiles() && c.HomeOf(c.Spec.Services[service]) == ""
	return required && !unplaced && c.Supports(stateformat.SafeDefaults)
}

// hasOnlyNewStorage reports whether the backup before the release would read nothing but storage that
// no instance has created yet.
func hasOnlyNewStorage(c state.Cluster, service string) bool {
	places := c.Spec.BackedUpStorage(service)
	existing := c.StorageBefore(service, c.Rollout.Revision, places)
	// Older hosts would read the new storage too.
	return len(existing) < len(places) && (len(existing) == 0 || !c.Supports(stateformat.SafeDefaults))
}

// A database that is down cannot be backed up before a release. It starts first, is backed up, and
// only then do the migrations run.

// awaitsOwedBackup returns why a job, or the new code of a service, must wait for a backup that a
// release has postponed, or "".
func awaitsOwedBackup(c state.Cluster, s state.Service) string {
	for line := range c.BackupLines.Values() {
		if line.Owed == 0 || !c.Owns(line.Service) || !followsBackup(c, s, line.Service, line.Owed) {
			continue
		}
		why := fmt.Sprintf("waiting for the backup of %s before revision %d", line.Service, line.Owed)
		if line.Backup.Count > 0 {
			why += ", which has failed: " + line.Backup.Reason + "; to skip it, deploy with x-backup.before_deploy: false"
		}
		return why
	}
	return ""
}

// awaitsNewLogin reports whether the release has yet to replace an instance with whose password a backup may fail.
func awaitsNewLogin(c state.Cluster, service string) bool {
	replaced, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1))
	return c.Rollout.Active() && state.ChangesBackupLogin(replaced.Spec, c.Spec, service) && !allReplaced(c, c.Spec.Services[service])
}

// followsBackup reports whether s may change the data that a backup from before a revision must have.
// Whatever the database needs for its own start goes first.
func followsBackup(c state.Cluster, s state.Service, database string, revision uint64) bool {
	if s.Name == database || s.SidecarOf() == database || slices.Contains(dependencies(c.Spec, database), s.Name) {
		return false
	}
	if s.Once() {
		// A job cannot change a stopped server, and may have nothing to do with it.
		isUnreachable := stopped(c, database) != "" && !c.Spec.BackupOf(database).SwapsStorage()
		isRequired := slices.Contains(dependencies(c.Spec, s.Name), database)
		return !s.Scheduled() && c.Spec.Prepares(s.Name, database) && (isRequired || !isUnreachable)
	}
	// With before_deploy, new code may migrate when it starts. After its release, it has done so already.
	replaced, _ := c.Releases.Get(state.ReleaseKey(revision - 1))
	changed := replaced.Spec.Services[s.Name].Hash != s.Hash && c.Rollout.Of(s.Name)
	return changed && s.Database == nil && c.Spec.BackupOf(database).BeforeDeploy && stopped(c, database) == ""
}

// firstReason returns the first result of a check of the active services that is not "".
func firstReason(c state.Cluster, check func(state.Cluster, state.Service) string) (state.Service, string) {
	for _, name := range sortedNames(c.Spec.Services) {
		if why := check(c, c.Spec.Services[name]); why != "" {
			return c.Spec.Services[name], why
		}
	}
	return state.Service{}, ""
}

// awaitsImageFiles returns why a service must wait for the hosts to copy the release's files, or "". All services
// of the release wait, so that a wrong image_dir fails it before a migration has run.
func awaitsImageFiles(c state.Cluster, s state.Service) string {
	if !c.Rollout.Of(s.Name) {
		return ""
	}
	_, why := firstReason(c, imagefiles.AwaitsCopies)
	return why
}

// awaitsPages returns why some host does not serve the files from the release's images, or "".
func awaitsPages(c state.Cluster) string {
	_, why := firstReason(c, imagefiles.AwaitsPages)
	return why
}

// judgeImageFiles fails the release if an image cannot supply its files, and reports whether it did.
func judgeImageFiles(d *draft) bool {
	s, why := firstReason(d.Cluster, imagefiles.Invalid)
	if why == "" || d.Cluster.Rollout.Back {
		return false
	}
	rollBackOrPause(d, s, why)
	return true
}
