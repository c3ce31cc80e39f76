package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// RollbackChoice is a backup that a rollback with data could mean, and the revision that suits it.
type RollbackChoice struct {
	Revision uint64
	Backup   state.BackupRecord
}

// RollbackChoices returns what a rollback with data and without arguments could mean, oldest first, or
// nil if there is no doubt. Only an operator can weigh possible damage against the writes that earlier data lacks.
func RollbackChoices(c state.Cluster) (all []RollbackChoice) {
	target, _ := c.Releases.Get(state.ReleaseKey(beforeDamage(c)))
	own, _ := backupsOfRevision(c, target)
	var found []state.BackupRecord
	for _, service := range target.Spec.BackedUp() {
		b, ok := own[service]
		if !ok {
			continue
		}
		if others := append(earlierCandidates(c, b), laterCandidates(c, b)...); len(others) > 0 {
			found = append(append(found, b), others...)
		}
	}
	slices.SortStableFunc(found, state.CompareBackups)
	for _, b := range found {
		// One backup stands for all that were taken for the same deploy.
		if b.Before != 0 && slices.ContainsFunc(all, func(o RollbackChoice) bool { return o.Backup.Before == b.Before }) {
			continue
		}
		choice := RollbackChoice{Revision: target.Revision, Backup: b}
		if r, _ := c.Releases.Get(state.ReleaseKey(b.Before - 1)); r.State == state.ReleaseHealthy {
			choice.Revision = r.Revision
		}
		all = append(all, choice)
	}
	return all
}

// earlierCandidates returns the backups from before the recent unsuccessful releases whose changes own includes.
func earlierCandidates(c state.Cluster, own state.BackupRecord) (found []state.BackupRecord) {
	active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	history, _ := c.DataHistories.Get(own.Service)
	restoring := slices.ContainsFunc(c.Rollout.Restores, func(r state.Restore) bool { return r.Backup == own.ID })
	if active.WithData && (restoring || history.Backup == own.ID) {
		// An operator has already chosen own.
		return nil
	}
	next := own
	for _, b := range slices.Backward(slices.Collect(c.BackupsOf(own.Service))) {
		if !precedesDeploy(c, b) || b.Before >= next.Before {
			continue
		}
		if !c.TakenAfterFailure(next) || next.Began.Sub(b.Began) > state.PreDeployHold {
			break
		}
		if next = b; refuseUnusable(b) == nil {
			found = append(found, b)
		}
	}
	return found
}

// laterCandidates returns the last backup from before each deploy that has followed the deploy of own.
func laterCandidates(c state.Cluster, own state.BackupRecord) (found []state.BackupRecord) {
	for r := range c.Releases.Values() {
		if r.Revision <= own.Before || r.Back != 0 {
			continue
		}
		last := own
		for b := range c.BackupsOf(own.Service) {
			if state.CompareBackups(b, own) <= 0 || refuseUnusable(b) != nil {
				continue
			}
			if b.Before == r.Revision && precedesDeploy(c, b) {
				last = b
				break
			}
			if b.Before <= r.Revision && b.Began.Before(r.At) {
				last = b
			}
		}
		if last.ID != own.ID && !slices.ContainsFunc(found, func(b state.BackupRecord) bool { return b.ID == last.ID }) {
			found = append(found, last)
		}
	}
	return found
}

// precedesDeploy reports whether a backup was taken for a deploy, and not for an attempt that is known to be abandoned.
func precedesDeploy(c state.Cluster, b state.BackupRecord) bool {
	replaced, _ := c.Releases.Get(state.ReleaseKey(b.Before - 1))
	deployed := b.Before != 0 && b.Before <= c.Spec.Revision
	mayBeFinal := replaced.Backups == nil || replaced.Backups[b.Service] == b.ID
	return deployed && mayBeFinal
}

// refuseToGuess lists the choices with what each discards.
func refuseToGuess(c state.Cluster, choices []RollbackChoice, now time.Time) *Refusal {
	lines := []string{"choose one:"}
	for n, choice := range choices {
		b := choice.Backup
		effect := "discards the writes of the last " + state.Brief(max(0, now.Sub(b.Began)).Round(time.Second))
		if b.Before != 0 {
			effect = fmt.Sprintf("from before revision %d: %s", b.Before, effect)
		}
		if n > 0 {
			effect += ", and includes what the releases above changed"
		}
		target, _ := c.Releases.Get(state.ReleaseKey(choice.Revision))
		command := fmt.Sprintf("supervisord rollback %d --with-data --backup %s", choice.Revision, b.ID)
		if refuseUnmigrated(c, target, b) != nil {
			command = "supervisord backup restore " + b.ID
		}
		lines = append(lines, "  "+command, "    "+effect)
	}
	return &Refusal{Reason: RefusalUnavailable, Message: "several backups could be from before the damage", Hint: strings.Join(lines, "\n")}
}

// namedBackups is RollbackBackups for the backups that an operator has named. Any other service gets
// its backup from the same deploy.
func namedBackups(c state.Cluster, target state.Release, ids []string) (data []state.BackupRecord, err error) {
	if refusal := refuseIncomplete(target); refusal != nil {
		return nil, refusal
	}
	covers := func(service string) bool {
		return slices.ContainsFunc(data, func(b state.BackupRecord) bool { return b.Service == service })
	}
	for _, id := range ids {
		_, isPoint := state.ParsePoint(id)
		switch b, known := c.FindBackup(id); {
		case isPoint:
			return nil, unavailable("a rollback cannot restore a point in time; use supervisord backup restore SERVICE --at TIME")
		case !known || !c.Owns(b.Service):
			return nil, &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("backup %q not found", id), Hint: "run supervisord backup list"}
		case target.Spec.BackupOf(b.Service) == nil:
			return nil, unavailable("%s has no x-backup in revision %d", b.Service, target.Revision)
		case covers(b.Service):
			return nil, unavailable("more than one backup of %s was named", b.Service)
		default:
			data = append(data, b)
		}
	}
	var sameDeploy map[string]state.BackupRecord
	if first := data[0]; first.Before != 0 && !slices.ContainsFunc(data, func(b state.BackupRecord) bool { return b.Before != first.Before }) {
		sameDeploy = backupsOfRelease(c, first.Before-1, first.Began)
	}
	for _, service := range target.Spec.BackedUp() {
		switch b, found := sameDeploy[service]; {
		case covers(service):
		case found:
			data = append(data, b)
		case target.Spec.BackupOf(service).BeforeDeploy:
			return nil, &Refusal{
				Reason: RefusalUnavailable, Message: fmt.Sprintf("%s has no backup from the same deploy as %s", service, strings.Join(ids, ", ")),
				Hint: "add --backup with a backup from supervisord backup list " + service,
			}
		}
	}
	return inRestoreOrder(data), nil
}

// refuseUnusable rejects a backup whose restore is known to fail.
func refuseUnusable(b state.BackupRecord) *Refusal {
	switch {
	case b.Unavailable():
		return &Refusal{Reason: RefusalUnavailable, Message: b.Absence(), Hint: "see backup_missing in the runbooks"}
	case b.Damaged != "":
		return &Refusal{Reason: RefusalUnavailable, Message: b.ID + " is damaged: " + b.Damaged, Hint: "choose another backup with --backup"}
	case b.Unrestorable != "":
		return &Refusal{
			Reason: RefusalUnavailable, Message: fmt.Sprintf("backup %s: %s", b.ID, b.Unrestorable),
			Hint: fmt.Sprintf("once that is corrected, run supervisord backup restore %s and roll back without --with-data", b.ID),
		}
	}
	return nil
}

// refuseUnmigrated rejects a backup that is known to lack a migration of the target, because a rollback
// with data runs no jobs.
func refuseUnmigrated(c state.Cluster, target state.Release, b state.BackupRecord) *Refusal {
	if b.Data == nil || b.Data.Unknown {
		return nil
	}
	jobs := c.JobsLackedBy(b.Data.DataVersion, target.Spec, b.Service)
	if len(jobs) == 0 {
		return nil
	}
	hint := fmt.Sprintf("run supervisord backup restore %s, which names the jobs to run", b.ID)
	if suited := c.RevisionFor(b.Data.DataVersion, b.Service); suited != 0 && suited != c.Spec.Revision {
		hint = fmt.Sprintf("run supervisord rollback %d --with-data --backup %s", suited, b.ID)
	}
	return &Refusal{Reason: RefusalUnavailable, Hint: hint, Message: fmt.Sprintf(
		"%s lacks the migration of revision %d (%s)", b.ID, target.Revision, strings.Join(jobs, ", "))}
}

// dataWarnings reports how a backup may differ from the data that the target last worked with.
func dataWarnings(c state.Cluster, target state.Release, b state.BackupRecord) []string {
	own, _ := backupsOfRevision(c, target)
	switch isOwn := own[b.Service].ID == b.ID; {
	case isOwn && target.Back != 0 && !target.WithData:
		return []string{fmt.Sprintf("revision %d was a rollback without data, so its data includes what revision %d "+
			"changed; for earlier data, see supervisord backup list", target.Revision, target.Revision-1)}
	case isOwn:
	case b.Data == nil || b.Data.Unknown:
		return []string{fmt.Sprintf("the migrations of %s are unknown, so revision %d may be unable to use it", b.ID, target.Revision)}
	case b.Data.Revision > target.Revision:
		return []string{fmt.Sprintf("%s includes what the releases up to revision %d changed", b.ID, b.Data.Revision)}
	}
	return nil
}
