package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// deployDelay is how long after its backups a deploy may commit, not counting the time that
// the backups of other services take. An older backup is from an attempt that was abandoned.
const deployDelay = time.Hour

// RollbackBackups returns the backups that hold the data of a revision, in the order in which
// to restore them. They were taken for the release that replaced it. If a service with
// x-backup.before_deploy, or one that the release has migrated, has no such backup, the error is a *Refusal: any later backup may
// contain that release's migrations.
func RollbackBackups(c state.Cluster, target state.Release) (data []state.BackupRecord, err error) {
	if refusal := refuseIncomplete(target); refusal != nil {
		return nil, refusal
	}
	found, last := backupsOfRevision(c, target)
	replacing, _ := c.Releases.Get(state.ReleaseKey(last))
	var missing, ids []string
	for _, service := range target.Spec.BackedUp() {
		if b, ok := found[service]; ok {
			data = append(data, b)
			ids = append(ids, b.ID)
		} else if target.Spec.BackupOf(service).BeforeDeploy || (replacing.Back == 0 && replacing.Spec.BacksUpBeforeMigration(service)) {
			missing = append(missing, service)
		}
	}
	hint := "roll back without --with-data, or pass --backup with an ID from supervisord backup list"
	switch {
	case len(missing) > 0:
		if areArchived(c, missing, replacing.At) {
			hint = wayBackByTime(c, target, inRestoreOrder(data), missing)
		} else if len(ids) > 0 {
			hint += "; the backups of the other services are " + strings.Join(ids, ", ")
		}
		return nil, &Refusal{Reason: RefusalUnavailable, Hint: hint, Message: fmt.Sprintf(
			"%s has no backup from just before revision %d, which replaced revision %d", strings.Join(missing, ", "), last, target.Revision)}
	case len(data) == 0:
		return nil, &Refusal{Reason: RefusalUnavailable, Hint: hint, Message: fmt.Sprintf(
			"no backup was taken before a deploy after revision %d (x-backup.before_deploy)", target.Revision)}
	}
	return inRestoreOrder(data), nil
}

// areArchived reports whether continuous backups can restore all of the services to a time, which is zero if it is unknown.
func areArchived(c state.Cluster, services []string, at time.Time) bool {
	return !at.IsZero() && !slices.ContainsFunc(services, func(service string) bool {
		_, ok := c.FindBackup(state.Point{Service: service, At: at}.ID())
		return !ok
	})
}

// wayBackByTime lists the commands that replace a rollback with data if the archived services have only their
// continuous backups. It names no time, because a canary migrates before its revision is active.
func wayBackByTime(c state.Cluster, target state.Release, data []state.BackupRecord, archived []string) string {
	var commands []string
	if active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision)); active.Back != target.Revision {
		commands = append(commands, fmt.Sprint("supervisord rollback ", target.Revision))
	}
	for _, b := range data {
		commands = append(commands, "supervisord backup restore "+b.ID)
	}
	for _, service := range archived {
		commands = append(commands, "supervisord backup restore "+service+" --at TIME")
	}
	return "use the continuous backup: run " + strings.Join(commands, ", then ") + " with a time before that deploy"
}

func refuseIncomplete(target state.Release) *Refusal {
	if target.Migration == state.MigrationIncomplete {
		return &Refusal{
			Reason: RefusalUnavailable, Message: fmt.Sprintf("the migration of revision %d did not complete, so its data lacks it", target.Revision),
			Hint: "restore the data of an earlier revision, or roll back without --with-data, which runs the migration",
		}
	}
	return nil
}

func inRestoreOrder(data []state.BackupRecord) []state.BackupRecord {
	// Files come first, because they may include an older copy of a database.
	slices.SortStableFunc(data, func(a, b state.BackupRecord) int {
		return cmpBool(state.IsFilesEngine(a.Engine), state.IsFilesEngine(b.Engine))
	})
	return data
}

// backupsOfRevision maps each service to its backup with the data of a revision. It also returns the
// revision that replaced that revision's code.
func backupsOfRevision(c state.Cluster, target state.Release) (map[string]state.BackupRecord, uint64) {
	found := map[string]state.BackupRecord{}
	last := target.Revision + 1
	for ; ; last++ {
		next, retained := c.Releases.Get(state.ReleaseKey(last))
		for service, b := range backupsOfRelease(c, last-1, next.At) {
			if _, earlier := found[service]; !earlier {
				found[service] = b
			}
		}
		// A release that changes no service runs no migration, and may take no backup. It leaves the data
		// as it was, unless it restores other data.
		sameCode := func(a, b state.Service) bool { return a.Hash == b.Hash }
		if !retained || last == c.Spec.Revision || next.WithData || !maps.EqualFunc(target.Spec.Services, next.Spec.Services, sameCode) {
			break
		}
	}
	return found, last
}

// backupsOfRelease returns each service's undamaged backup from when a revision was replaced.
func backupsOfRelease(c state.Cluster, revision uint64, replaced time.Time) map[string]state.BackupRecord {
	r, _ := c.Releases.Get(state.ReleaseKey(revision))
	if r.Backups == nil {
		return backupsBefore(c, revision+1, replaced)
	}
	found := map[string]state.BackupRecord{}
	for service, id := range r.Backups {
		if b, exists := c.Backups.Get(state.BackupKey(service, id)); exists && b.Damaged == "" {
			found[service] = b
		}
	}
	return found
}

// backupsBefore is backupsOfRelease for a release without a record of its backups.
// It returns each service's last undamaged backup for a revision. committed is when
// the revision became active, or zero if that is no longer known.
func backupsBefore(c state.Cluster, revision uint64, committed time.Time) map[string]state.BackupRecord {
	newest := map[string]state.BackupRecord{}
	var longest time.Duration
	for b := range c.Backups.Values() {
		if !c.Owns(b.Service) {
			continue
		}
		old, seen := newest[b.Service]
		usable := b.Before == revision && b.Damaged == ""
		if usable && (!seen || state.CompareBackups(b, old) >= 0) {
			newest[b.Service], longest = b, max(longest, b.Ended.Sub(b.Began))
		}
	}
	maps.DeleteFunc(newest, func(_ string, b state.BackupRecord) bool { return committed.After(b.Ended.Add(longest + deployDelay)) })
	return newest
}
