package problems

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// Backup problems. Only the most severe is reported for each database.
const (
	BackupFailed      Key = "backup_failed"
	BackupDamaged     Key = "backup_damaged"
	RestoreTestFailed Key = "drill_failed"
	BackupPartial     Key = "backup_partial"
	PruneFailed       Key = "prune_failed"
	BackupOverdue     Key = "backup_overdue"
	// BackupUntested means that no backup has passed a restore test and none is
	// scheduled.
	BackupUntested Key = "backup_untested"
	// BackupUnrestorable indicates that the server or its account does not allow a
	// restore in place.
	BackupUnrestorable Key = "backup_unrestorable"
	// BackupShrank indicates a sharp drop in rows or size. It is reported in
	// addition to the worst of the others.
	BackupShrank Key = "backup_shrank"
	// PrunePending indicates that more backups are about to be removed than routine
	// retention would remove. It is also reported in addition.
	PrunePending Key = "prune_pending"
	// BackupMissing indicates recorded files that are not in their target, or are at a
	// former S3 endpoint. It is also reported in addition.
	BackupMissing Key = "backup_missing"
)

// backupLateness is how late a backup may start.
const backupLateness = 15 * time.Minute

func (v View) backups() (all []Problem) {
	for _, name := range v.Cluster.BackedUp() {
		if p, ok := v.backupShrank(name); ok {
			all = append(all, p)
		}
		if p, ok := v.prunePending(name); ok {
			all = append(all, p)
		}
		if p, ok := v.backupMissing(name); ok {
			all = append(all, p)
		}
		if p, ok := v.backupFailure(name); ok {
			all = append(all, p)
		}
	}
	return slices.Concat(all, v.unreconciled(), v.missingMigrations())
}

// backupShrank returns the oldest unacknowledged drop in a database's backups.
func (v View) backupShrank(name string) (Problem, bool) {
	r, ok := v.Cluster.OpenDrop(name)
	if !ok {
		return Problem{}, false
	}
	change := fmt.Sprintf("%d to %d bytes", r.Drop.Size, r.Size)
	if r.Drop.InRows {
		change = fmt.Sprintf("%d to %d %ss", r.Drop.Rows, r.Rows, r.Unit())
	}
	return Problem{
		Key: BackupShrank, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(name), Since: r.Ended,
		Summary: fmt.Sprintf("the backups of %s shrank from %s; pruning is paused", name, change),
		Hint:    fmt.Sprintf("if data was lost, run supervisord backup restore %s; to resume pruning, run supervisord backup acknowledge %s", r.Drop.Previous, r.ID),
	}, true
}

// prunePending returns the deletion of a database's backups that an operator can still prevent.
func (v View) prunePending(name string) (Problem, bool) {
	waiting := slices.DeleteFunc(v.Cluster.Expired(name, v.Now), func(e state.Expiry) bool { return !e.Hold.Waits() })
	if len(waiting) == 0 {
		return Problem{}, false
	}
	first := waiting[0]
	count := fmt.Sprintf("%d backups", len(waiting))
	if len(waiting) == 1 {
		count = "1 backup"
	}
	when := "after " + first.Until.UTC().Format(time.RFC3339)
	if first.Until.IsZero() {
		when = "once the release is healthy and all hosts are upgraded"
	}
	cancel := "revert the change"
	if first.Hold == state.HeldByClock {
		cancel = "correct the clock or raise keep"
	}
	return Problem{
		Key: PrunePending, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(name),
		Summary: fmt.Sprintf("%s of %s will be removed %s, because %s", count, name, when, first.Hold.Reason()),
		Hint:    fmt.Sprintf("to cancel that, %s; to free the space now, run supervisord backup prune %s", cancel, name),
	}, true
}

// Backup returns the most severe problem with a database's backups, or false if
// there is none.
func (v View) Backup(name string) (Problem, bool) {
	if p, ok := v.backupShrank(name); ok && v.Cluster.For(name).Spec.BackupOf(name) != nil {
		return p, true
	}
	if p, ok := v.backupFailure(name); ok {
		return p, true
	}
	return v.backupMissing(name)
}

// backupMissing returns the absent files of a database's backups and archive. Files at a former
// endpoint are expected after a move, so they are no warning.
func (v View) backupMissing(name string) (Problem, bool) {
	var missing, moved []string
	note := func(former bool, text string) {
		if former {
			moved = append(moved, text)
		} else {
			missing = append(missing, text)
		}
	}
	a, _ := v.Cluster.Archives.Get(name)
	for _, h := range a.Chains {
		former := v.Cluster.InFormerStore(name, h)
		for _, b := range h.Bases {
			if b.Absent && !b.Expired && former {
				note(true, fmt.Sprintf("base backup %s is at the former endpoint %s", b.ID, h.Store))
			} else if b.Absent && !b.Expired {
				note(false, fmt.Sprintf("base backup %s is missing from %s", b.ID, h.Head().Target))
			}
		}
		for _, g := range h.Gaps {
			if g.Absent && !former {
				note(false, fmt.Sprintf("the WAL from %s to %s is missing from %s", g.From, g.To, h.Head().Target))
			}
		}
	}
	for r := range v.Cluster.BackupsOf(name) {
		if len(r.Absent) > 0 {
			note(!slices.Contains(slices.Collect(maps.Values(r.Absent)), ""), r.Absence())
		}
	}
	all := append(moved, missing...)
	if len(all) == 0 {
		return Problem{}, false
	}
	p := Problem{
		Key: BackupMissing, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(name), Summary: all[len(all)-1],
		Hint: fmt.Sprintf("put the files back or revert the endpoint; to give them up, run supervisord backup prune %s --missing", name),
	}
	if len(all) > 1 {
		p.Summary += fmt.Sprintf(" (and %d more)", len(all)-1)
	}
	if len(missing) == 0 {
		p.Severity = state.SeverityInfo
	}
	return p, true
}

func (v View) backupFailure(name string) (Problem, bool) {
	b := v.Cluster.For(name).Spec.BackupOf(name)
	if b == nil {
		return Problem{}, false
	}
	line, _ := v.Cluster.BackupLines.Get(name)
	var last state.BackupRecord
	for r := range v.Cluster.BackupsOf(name) {
		last = r
	}
	p := Problem{Severity: state.SeverityWarning, Subject: AboutBackups.Subject(name)}
	_, busy := v.Cluster.Tasks.Get(name)
	scale, _ := v.Cluster.Scales.Get(name)
	_, restorable := v.Cluster.KnownToRestore(name)
	_, external := v.Cluster.For(name).Spec.ExternalDatabase(name)
	switch {
	case line.Backup.Count > 0:
		p.Key = BackupFailed
		p.Since = line.Backup.Last
		p.Summary = fmt.Sprintf("the last backup of %s failed: %s", name, line.Backup.Reason)
	case last.Damaged != "":
		p.Key = BackupDamaged
		p.Since = last.Ended
		p.Summary = fmt.Sprintf("%s cannot be restored: %s", last.ID, last.Damaged)
	case last.Unrestorable != "" && !external:
		p.Key = BackupUnrestorable
		p.Since = last.Ended
		p.Summary = fmt.Sprintf("backup %s: %s", last.ID, last.Unrestorable)
	case line.RestoreTest.Count > 0:
		p.Key = RestoreTestFailed
		p.Since = line.RestoreTest.Last
		p.Summary = fmt.Sprintf("the last restore test of %s failed: %s", name, line.RestoreTest.Reason)
	case len(last.Missing) > 0:
		target := slices.Min(slices.Collect(maps.Keys(last.Missing)))
		p.Key = BackupPartial
		p.Since = last.Ended
		p.Summary = fmt.Sprintf("%s is missing in %s: %s", last.ID, target, last.Missing[target])
	case line.Prune.Count > 0:
		p.Key = PruneFailed
		p.Since = line.Prune.Last
		p.Summary = fmt.Sprintf("old backups of %s cannot be removed: %s", name, line.Prune.Reason)
	case v.Cluster.BackupScheduleOf(name) != "" && !busy && !scale.Stopped() && !line.Next.IsZero() && v.Now.Sub(line.Next) > backupLateness:
		p.Key, p.Since, p.Summary = BackupOverdue, line.Next, fmt.Sprintf("a backup of %s has been overdue since %s", name, line.Next.UTC().Format(time.RFC3339))
	case last.Unrestorable != "" && restorable:
		// External databases are often backed up with a read-only account on purpose.
		p.Key = BackupUnrestorable
		p.Severity = state.SeverityInfo
		p.Since = last.Ended
		p.Summary = fmt.Sprintf("backup %s: %s", last.ID, last.Unrestorable)
	case restorable:
		return Problem{}, false
	case len(b.EncryptTo) > 0 && v.Cluster.BackupSettingsOf(name).Identity == "":
		p.Key = BackupUntested
		p.Severity = state.SeverityInfo
		p.Summary = fmt.Sprintf("no backup of %s has been verified: the backups are encrypted, and no private key is set for restore tests", name)
		p.Hint = "set x-supervisor.backup.age_identity_file"
	case last.ID != "" && b.Verify == "":
		p.Key = BackupUntested
		p.Severity = state.SeverityInfo
		p.Summary = fmt.Sprintf("no backup of %s has been verified: no restore test is scheduled", name)
		p.Hint = "set verify in x-backup to schedule one"
	default:
		return Problem{}, false
	}
	return p, true
}

// MigrationMissing indicates restored data on which a job of the active revision has not run, or may not have.
const MigrationMissing Key = "migration_missing"

func (v View) missingMigrations() (all []Problem) {
	for service, history := range v.Cluster.DataHistories.All() {
		missing := v.Cluster.MissingMigrationsOf(service)
		if missing == nil {
			continue
		}
		p := Problem{Key: MigrationMissing, Severity: state.SeverityError, Subject: AboutDatabase.Subject(service), Since: history.Restored}
		if _, isService := v.Cluster.Service(service); isService {
			p.Subject = AboutService.Subject(service)
		}
		if missing.Unknown {
			p.Severity = state.SeverityWarning
		}
		p.Summary, p.Hint = wording.MissingMigrations(*missing)
		all = append(all, p)
	}
	return all
}

// BackupsUnreconciled means that a target has files from another copy of the cluster's state,
// or that the state was copied to another machine. No backup of any service is deleted.
const BackupsUnreconciled Key = "backups_unreconciled"

func (v View) unreconciled() (all []Problem) {
	for l := range v.Cluster.Ledgers.Values() {
		if l.Found.IsZero() {
			continue
		}
		evidence := fmt.Sprintf("the state of host %s is on another machine than before", l.Copied)
		hint := "once no other copy of this cluster uses the targets, run supervisord backup reconcile"
		if len(l.Unknown) > 0 {
			newest := l.Unknown[0]
			evidence = fmt.Sprintf("%s has backups of %s up to %s that this cluster did not write",
				newest.Target, l.Service, newest.At.UTC().Format(time.RFC3339))
			hint = fmt.Sprintf("only if %s lacks the data in them, run %s, which discards %s from before this problem and all later ones; %s",
				l.Service, v.restoreUnknown(l.Service, newest), writesOf(l.Found.Sub(newest.At)), hint)
		}
		all = append(all, Problem{
			Key: BackupsUnreconciled, Severity: state.SeverityWarning, Subject: AboutBackups.Subject(l.Service), Since: l.Found,
			Summary: evidence + "; a host may have been restored or cloned, so no backup is deleted", Hint: hint,
		})
	}
	return all
}

// restoreUnknown returns the command that restores a file by its location.
func (v View) restoreUnknown(service string, f state.UnknownFile) string {
	source := strings.TrimRight(f.Target, "/") + "/" + v.Cluster.ID + "/" + service
	if f.Archive {
		source += " --at TIME"
	} else {
		source += "/" + f.ID
	}
	return v.commandFor(service, fmt.Sprintf("backup restore %s --service %s --trust --signed-by %s", source, service, f.Signer))
}
