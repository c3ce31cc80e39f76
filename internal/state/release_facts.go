package state

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A release records the facts that a later rollback depends on.

// MigrationState reports whether the data has the effect of a release's jobs. It is empty while
// the release is active, and if an older version has replaced it.
type MigrationState string

// Migration states.
const (
	// MigrationDone means that all jobs have completed.
	MigrationDone MigrationState = "done"
	// MigrationIncomplete means that a job had not completed when the release was replaced.
	MigrationIncomplete MigrationState = "incomplete"
	// MigrationUndone means that a rollback has restored data from before the jobs.
	MigrationUndone MigrationState = "undone"
)

// migrations maps each job that runs with releases to its hash.
func (s Spec) migrations() map[string]string {
	all := map[string]string{}
	for name, job := range s.Services {
		if job.Once() && !job.Scheduled() && job.Replicas > 0 {
			all[name] = job.Hash
		}
	}
	return all
}

// NeedsMigration reports whether a rollback to a release must run its jobs, because the data may
// lack their effect.
func (c Cluster) NeedsMigration(to Release) bool {
	if c.restoredWithout(to.Spec) {
		return true
	}
	own := to.Spec.migrations()
	presumedMigrated := to.Migration == "" && to.State == ReleaseHealthy
	if len(own) == 0 || presumedMigrated || !c.Supports(stateformat.DataFacts) {
		return false
	}
	for r := range c.Releases.Values() {
		if r.Revision == c.Spec.Revision && r.Migration == "" {
			r.Migration = c.migrationOf(r)
		}
		if r.Revision >= to.Revision && r.Migration == MigrationDone && maps.Equal(r.Spec.migrations(), own) {
			return false
		}
	}
	return true
}

// migrationOf returns the status of the active release's jobs.
func (c Cluster) migrationOf(active Release) MigrationState {
	for name := range c.Spec.migrations() {
		run, _ := c.Jobs.Get(name)
		scale, _ := c.Scales.Get(name)
		// A healthy release also has an open job if docker compose has run it, or an operator repeats it.
		failed := run.State == JobFailed && len(run.Args) == 0
		skipped := active.State != ReleaseHealthy || scale.Stopped() || failed
		if skipped && !c.Completed(name) {
			return MigrationIncomplete
		}
	}
	return MigrationDone
}

// amend changes the record of a release, if it is retained.
func (ch *change) amend(revision uint64, f func(*Release)) {
	if r, ok := ch.Releases.Get(ReleaseKey(revision)); ok && ch.Supports(stateformat.DataFacts) {
		f(&r)
		ch.Releases = ch.Releases.Put(ReleaseKey(revision), r)
	}
}

// leaveRelease records the status of the active release before next replaces it.
func (ch *change) leaveRelease(next Spec) {
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	revision := ch.Spec.Revision
	ch.amend(revision, func(r *Release) {
		if r.Migration == "" {
			r.Migration = ch.migrationOf(*r)
		}
	})
	ch.recordTried()
	ch.settleData(next)
	if ch.Rollout.Revision != 0 {
		ch.recordFailure(revision-1, revision)
	}
	for _, p := range lostProtection(ch.Spec, next) {
		ch.event(Event{Kind: EventProtectionRemoved, Severity: SeverityWarning, Service: p.service, Revision: revision + 1, Detail: p.effect})
	}
	if _, abandoned := ch.AbandonedRollback(); abandoned {
		// The failed restore has its own event.
		return
	}
	for _, r := range ch.Rollout.Restores {
		if t, _ := ch.Tasks.Get(r.Service); !r.isRestoredBy(t) {
			why := fmt.Sprintf("revision %d has replaced the rollback before the restore started", revision+1)
			ch.event(Event{Kind: EventRestoreFailed, Service: r.Service, Object: r.Backup, Reason: why})
		}
	}
}

// recordBackups records the backups that hold the data of a revision that has just been replaced.
func (ch *change) recordBackups(revision uint64, ids map[string]string) {
	ch.amend(revision, func(r *Release) {
		r.Backups = map[string]string{}
		maps.Copy(r.Backups, ids)
	})
}

// addReleaseBackup records a backup that has finished while the rollout was waiting for one. The
// backup may be for an earlier release, which was superseded during the same wait.
func (ch *change) addReleaseBackup(t Task) {
	if t.Before == 0 || t.Before > ch.Spec.Revision || !ch.awaitsBackup(t) {
		return
	}
	ch.amend(t.Before-1, func(r *Release) {
		if r.Backups != nil && r.Backups[t.Service] == "" {
			r.Backups = maps.Clone(r.Backups)
			r.Backups[t.Service] = t.Backup
		}
	})
}

// awaitsBackup reports whether the data that a task backs up for a committed revision is still unchanged.
func (c Cluster) awaitsBackup(t Task) bool {
	return slices.Contains(c.Rollout.Backups, t.Service) || c.OwedBackup(t.Service) != 0
}

// checkBefore rejects a backup for a revision that may already have changed the data.
func (cmd BeginTask) checkBefore(ch *change) error {
	awaited := cmd.Before == ch.Rollout.Revision && slices.Contains(ch.Rollout.Backups, cmd.Service)
	owed := cmd.Before == ch.OwedBackup(cmd.Service)
	if cmd.Before != 0 && cmd.Before <= ch.Spec.Revision && !awaited && !owed && ch.Supports(stateformat.DataFacts) {
		return refuse("revision %d is already active", ch.Spec.Revision)
	}
	return nil
}

// recordUntried records the definitions that the finished rollout could not try, because their
// services are stopped.
func (ch *change) recordUntried() {
	good, _ := ch.Releases.Get(ReleaseKey(ch.Rollout.Good))
	for _, name := range ch.Rollout.Services {
		s := ch.Spec.Services[name]
		scale, _ := ch.Scales.Get(name)
		owner, _ := ch.Scales.Get(s.SidecarOf())
		stopped := scale.Stopped() || (owner.Stopped() && ch.Supports(stateformat.Avoidance))
		if stopped && !s.Once() && s.Hash != good.Spec.Services[name].Hash {
			ch.amend(ch.Rollout.Revision, func(r *Release) { r.Untried = append(slices.Clone(r.Untried), name) })
		}
	}
}

// recordTried removes the definitions that are working now from Release.Untried. It must run before
// anything that ends their instances.
func (ch *change) recordTried() {
	for r := range ch.Releases.Values() {
		for _, name := range r.Untried {
			for i := range ch.Replicas(name) {
				ch.recordTriedBy(i)
			}
			works := ch.Working(name) > 0 && !ch.Supports(stateformat.Avoidance)
			if r.Spec.Services[name].Hash == ch.Spec.Services[name].Hash && (works || ch.Completed(name)) {
				ch.amend(r.Revision, func(r *Release) { r.Untried = without(r.Untried, name) })
			}
		}
	}
}

// recordTriedBy removes an instance's definition from Release.Untried if the instance has worked for the
// monitor period. An instance that keeps crashing is also ready for moments.
func (ch *change) recordTriedBy(i Instance) {
	if i.Phase != Ready || i.Unhealthy != "" {
		return
	}
	for r := range ch.Releases.Values() {
		if !slices.Contains(r.Untried, i.Service) || !ch.Supports(stateformat.Avoidance) {
			continue
		}
		s := r.Spec.Services[i.Service]
		if s.Hash == i.Revision && ch.now.Sub(i.PhaseAt) >= cmp.Or(s.Update.Monitor, DefaultMonitor) {
			ch.amend(r.Revision, func(r *Release) { r.Untried = without(r.Untried, i.Service) })
		}
	}
}

// protectionLoss is a backup or standby that a revision removes from a service.
type protectionLoss struct{ service, effect string }

// lostProtection returns what next removes from the databases and services that remain in use.
func lostProtection(old, next Spec) (all []protectionLoss) {
	for _, name := range old.BackedUp() {
		_, wasService := old.Services[name]
		_, isService := next.Services[name]
		switch {
		case wasService && !isService, len(next.Services) == 0:
		case next.BackupOf(name) == nil:
			all = append(all, protectionLoss{name, "x-backup is removed, so it is no longer backed up"})
		case old.ContinuousOf(name) != nil && next.ContinuousOf(name) == nil:
			all = append(all, protectionLoss{name, "x-backup.continuous is removed, so point-in-time recovery ends"})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(next.Services)) {
		if old.Services[name].HasStandby() && !next.Services[name].HasStandby() {
			all = append(all, protectionLoss{name, "its standby is removed, so it can no longer fail over"})
		}
	}
	return all
}

// ProtectionWarnings returns a warning for each backup, continuous backup and standby that ends
// if next replaces old.
func ProtectionWarnings(old, next Spec) (warnings []string) {
	for _, p := range lostProtection(old, next) {
		warnings = append(warnings, p.service+": "+p.effect)
	}
	return warnings
}
