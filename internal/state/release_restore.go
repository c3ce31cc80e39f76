package state

import (
	"fmt"
	"maps"
	"slices"
)

// RollbackData is the data that a rollback restores.
type RollbackData struct {
	// Backups lists backup IDs, in the order in which to restore them.
	Backups []string `json:"backups"`
}

// Restore is a backup that a rollback has yet to restore.
type Restore struct {
	Service string `json:"service"`
	Backup  string `json:"backup"`
}

func (r Restore) isRestoredBy(t Task) bool {
	return t.Kind == TaskRestore && t.To == "" && t.Only == "" && t.Service == r.Service && t.Backup == r.Backup
}

// restores returns the restores of a rollback to a release, or the reason why they are impossible.
func (cmd RollBack) restores(c Cluster, to Release) (all []Restore, err error) {
	switch {
	case cmd.Data == nil:
		return nil, nil
	case cmd.Failed || len(cmd.Data.Backups) == 0:
		return nil, refuse("a rollback with data requires an operator and a backup")
	case to.Migration == MigrationIncomplete:
		return nil, refuse("the data of revision %d lacks its migration", to.Revision)
	}
	for _, id := range cmd.Data.Backups {
		b, known := c.FindBackup(id)
		switch t, _ := c.Tasks.Get(b.Service); {
		case !known || (t.Kind == TaskPrune && slices.Contains(t.Backups, id)):
			return nil, refuse("backup %s not found", id)
		case to.Spec.BackupOf(b.Service) == nil:
			return nil, refuse("%s has no x-backup in revision %d", b.Service, to.Revision)
		}
		all = append(all, Restore{Service: b.Service, Backup: id})
	}
	return all, nil
}

// beginRollback replaces the active spec with that of a release.
func (ch *change) beginRollback(cmd RollBack, to Release, restores []Restore) {
	if _, abandoned := ch.AbandonedRollback(); abandoned && cmd.Failed && to.Migration == MigrationUndone {
		// No data was restored after all.
		ch.amend(to.Revision, func(r *Release) { r.Migration = MigrationDone })
	}
	old, unmigrated := ch.Spec, len(restores) == 0 && ch.NeedsMigration(to)
	ch.installEarlier(to.Spec)
	if unmigrated && !cmd.Failed {
		// The jobs change the data and may fail, so this is an ordinary release.
		ch.beginRelease(old, Release{By: cmd.By})
		ch.awaitBackups(old, nil)
		return
	}
	ch.beginRelease(old, Release{By: cmd.By, Back: cmd.To, WithData: len(restores) > 0})
	ch.recordBackups(old.Revision, nil)
	ch.waiveOwedBackups(true)
	ch.amend(ch.Spec.Revision, func(r *Release) {
		if r.Migration = MigrationDone; unmigrated {
			r.Migration = MigrationIncomplete
		}
	})
	if len(restores) > 0 {
		ch.Rollout.Restores = restores
		ch.undoMigrations(to)
	}
}

// undoMigrations records that the data returns to that of a release. It does not wait for the
// restores, because repeating a migration is safer than skipping one.
func (ch *change) undoMigrations(to Release) {
	for r := range ch.Releases.Values() {
		ch.amend(r.Revision, func(r *Release) {
			same := maps.Equal(r.Spec.migrations(), to.Spec.migrations())
			if !same && r.Revision > to.Revision && r.Migration != MigrationIncomplete {
				r.Migration = MigrationUndone
			}
		})
	}
}

// endReleaseRestore records the result of a restore, if the rollout waits for it.
func (ch *change) endReleaseRestore(t Task, failure string) {
	ro := &ch.Rollout
	at := slices.IndexFunc(ro.Restores, func(r Restore) bool { return r.isRestoredBy(t) })
	if at < 0 {
		ch.pauseForOtherRestore(t, failure)
		return
	}
	switch {
	case t.Began.Before(ro.Began) && !t.ForRollback, failure != "" && ro.Paused:
		return
	case failure != "":
		ch.pause(fmt.Sprintf("the restore of %s from %s failed: %s", t.Service, t.Backup, failure))
		return
	}
	if ro.Restores = slices.Delete(slices.Clone(ro.Restores), at, at+1); len(ro.Restores) == 0 {
		ro.Restores = nil
		ch.resumeWriters()
	}
	// The release is healthy only if the services work with the restored data.
	for name, s := range ch.Spec.Services {
		affected := name == t.Service || ch.StoppedBy(t, name)
		if affected && !s.Once() && !ro.Of(name) {
			ro.Services = append(slices.Clone(ro.Services), name)
		}
	}
	slices.Sort(ro.Services)
	// The replaced data may have caused the failures so far.
	ro.Failed = nil
	ro.Last = ""
	ro.Resumed = ch.now
	for _, name := range ro.Services {
		ch.Failures = ch.Failures.Delete(name)
		jobs{ch}.retry(name)
	}
	if ro.Stalled {
		ch.reopenRelease("")
	}
}

// pauseForOtherRestore pauses a rollback that would overwrite what an operator has restored since it began.
func (ch *change) pauseForOtherRestore(t Task, failure string) {
	if failure != "" || !ch.Rollout.Active() || t.Began.Before(ch.Rollout.Began) {
		return
	}
	for _, r := range ch.Rollout.Restores {
		if (t.To == "" && t.Service == r.Service) || t.To == "service:"+r.Service {
			ch.pause(fmt.Sprintf("%s has been restored from %s, which resuming would replace with %s", r.Service, t.Backup, r.Backup))
			return
		}
	}
}

// restoring reports whether the rollout has yet to restore a backup.
func (r Rollout) restoring(id string) bool {
	return slices.ContainsFunc(r.Restores, func(pending Restore) bool { return pending.Backup == id })
}
