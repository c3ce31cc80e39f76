package plan

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Rollback is what an operator's rollback would do.
type Rollback struct {
	// Command lacks only By and Confirm.
	Command state.RollBack
	Target  state.Release
	// Backups are in the order in which they are restored. Discards is the age of the oldest.
	Backups  []state.BackupRecord
	Discards time.Duration
	// Migrates reports whether the target's jobs run, as in a deploy.
	Migrates bool
	Warnings []string
}

// ChooseRollback plans a rollback of the view's project to a revision, or to the default for 0.
// Any error is a *Refusal.
func ChooseRollback(c state.Cluster, revision uint64, withData bool, now time.Time) (p Rollback, err error) {
	if withData {
		return ChooseRollbackWithData(c, revision, nil, now)
	}
	if p, err = rollbackOfCode(c, cmp.Or(revision, lastHealthy(c))); err != nil {
		return p, err
	}
	if p.Migrates = c.NeedsMigration(p.Target); p.Migrates {
		p.Warnings = append(p.Warnings, fmt.Sprintf("the data lacks the migration of revision %d, so its jobs run as in a deploy", p.Target.Revision))
	}
	return p, nil
}

// Without returns the rollback without the services that cannot go back, and false if the obstacle rules it out.
func (p Rollback) Without(c state.Cluster, obstacle error) (Rollback, bool) {
	partial, ok := errors.AsType[*state.PartialRollbackError](obstacle)
	if !ok || (!partial.ChangesOthers && len(p.Backups) == 0) {
		return p, false
	}
	for _, name := range slices.Sorted(maps.Keys(partial.Stays)) {
		// The replaced code must not write to the restored data.
		if len(p.Backups) > 0 && c.Spec.Services[name].Database == nil {
			return p, false
		}
		// Restored files need the server that has written them.
		if slices.ContainsFunc(p.Backups, func(b state.BackupRecord) bool { return b.Service == name && state.IsStorageEngine(b.Engine) }) {
			return p, false
		}
		p.Warnings = append(p.Warnings, fmt.Sprintf("%s is not rolled back: %s", name, partial.Stays[name]))
	}
	p.Command.Stays = &partial.Stays
	p.Target.Spec = c.WithStaying(p.Target.Spec, partial.Stays)
	return p, true
}

func rollbackOfCode(c state.Cluster, revision uint64) (p Rollback, err error) {
	target, retained := c.Releases.Get(state.ReleaseKey(revision))
	switch {
	case revision == 0:
		return p, unavailable("there is no healthy revision before the active one")
	case !retained:
		return p, &Refusal{
			Reason: RefusalUnknown, Message: fmt.Sprintf("revision %d not found", revision),
			Hint: "run supervisord revisions to list the retained revisions",
		}
	case revision == c.Spec.Revision:
		return p, unavailable("revision %d is already active", revision)
	}
	p = Rollback{Command: state.RollBack{Revision: c.Spec.Revision, To: revision}, Target: target}
	p.Warnings = append(rollbackWarnings(c, target.Spec), c.DomainWarnings(target.Spec)...)
	return p, nil
}

// ChooseRollbackWithData is ChooseRollback with data. backups lists the IDs of the backups to restore
// instead of the revision's own, and may be empty.
func ChooseRollbackWithData(c state.Cluster, revision uint64, backups []string, now time.Time) (p Rollback, err error) {
	if revision == 0 && len(backups) == 0 {
		if choices := RollbackChoices(c); len(choices) > 0 {
			return p, refuseToGuess(c, choices, now)
		}
	}
	if p, err = rollbackOfCode(c, cmp.Or(revision, beforeDamage(c))); err != nil {
		return p, err
	}
	target := p.Target
	if len(backups) > 0 {
		p.Backups, err = namedBackups(c, target, backups)
	} else {
		p.Backups, err = RollbackBackups(c, target)
	}
	if err != nil {
		return Rollback{}, err
	}
	p.Command.Data = &state.RollbackData{}
	p.Warnings = append(p.Warnings, lostWriterWarnings(c, target.Spec)...)
	for _, b := range p.Backups {
		// The code must not be rolled back for a restore that can never start.
		home := c.HomeOf(c.Spec.Services[b.Service])
		if refusal := cmp.Or(refuseOtherStore(c, target, b, home), refuseUnusable(b), refuseUnmigrated(c, target, b)); refusal != nil {
			return Rollback{}, refusal
		}
		if home != "" && !CanRestoreOn(c, b, home) {
			return Rollback{}, &Refusal{
				Reason: RefusalUnavailable, Message: fmt.Sprintf("%s is stored only on host %s, and the data of %s is on %s", b.ID, b.Host, b.Service, home),
				Hint: fmt.Sprintf("move the data back first: supervisord data move %s --to %s", b.Service, b.Host),
			}
		}
		p.Command.Data.Backups = append(p.Command.Data.Backups, b.ID)
		p.Warnings = slices.Compact(append(p.Warnings, dataWarnings(c, target, b)...))
		p.Discards = max(p.Discards, now.Sub(b.Began))
	}
	return p, nil
}

// refuseOtherStore rejects a backup that must be read from a bucket, if the rollback changes the store.
// The backup is checked in the active store, but would be restored from the other one, which may be gone.
func refuseOtherStore(c state.Cluster, target state.Release, b state.BackupRecord, home string) *Refusal {
	store := target.Spec.Backup.Store()
	inBucket := slices.ContainsFunc(slices.AppendSeq(slices.Clone(b.Copies), maps.Keys(b.Absent)), remote)
	b.Copies = slices.DeleteFunc(slices.Clone(b.Copies), remote)
	if store == c.Spec.Backup.Store() || !inBucket || b.ReadableOn(cmp.Or(home, b.Host)) {
		return nil
	}
	return &Refusal{
		Reason:  RefusalUnavailable,
		Message: fmt.Sprintf("revision %d reverts the S3 endpoint to %s, where %s has not been checked", target.Revision, store, b.ID),
		Hint: fmt.Sprintf("if %s has the backup, roll back without --with-data and then again with it; otherwise deploy the earlier "+
			"file with the active endpoint and run supervisord backup restore %s", store, b.ID),
	}
}

// lostWriterWarnings names the lost hosts that may still run code that a rollback to target replaces. The
// restores do not wait for them, because they may never return.
func lostWriterWarnings(c state.Cluster, target state.Spec) (warnings []string) {
	for i := range owned(c, c.Instances) {
		if c.OnLostHost(i) && i.Phase != state.Done && i.Revision != target.Services[i.Service].Hash {
			warnings = append(warnings, fmt.Sprintf(
				"host %s is lost and may still run the replaced code, which could write to the restored data; power it off", i.Host))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// rollbackWarnings returns what a rollback removes, and what it does not restore.
func rollbackWarnings(c state.Cluster, target state.Spec) []string {
	active := c.Spec
	warnings := append(state.PasswordWarnings(active, target), state.ProtectionWarnings(active, target)...)
	if target.Inputs == nil && active.Inputs != nil && len(active.Inputs.Files) > 0 {
		warnings = append(warnings, fmt.Sprintf(
			"revision %d has no record of its files, so secrets and mounted files keep the content that they have on each host", target.Revision))
	}
	for _, name := range state.ChangedInputs(target, c.WithActiveCredentials(target)).Files {
		warnings = append(warnings, name+" keeps the current credentials, because the earlier ones may be revoked; to change them, deploy the file")
	}
	return warnings
}

// lastHealthy returns the newest healthy revision with other content that the active one descends
// from, or 0. A rollback descends from its target, which skips the releases that it has undone.
func lastHealthy(c state.Cluster) uint64 {
	for revision := c.Spec.Revision; revision > 0; {
		r, _ := c.Releases.Get(state.ReleaseKey(revision))
		if r.State == state.ReleaseHealthy && r.Spec.Hash != c.Spec.Hash && !introducesUntried(c, r.Spec) {
			return revision
		}
		if revision--; r.Back != 0 {
			revision = r.Back
		}
	}
	return 0
}

// introducesUntried reports whether a rollback to spec would give a service a definition that has never run.
func introducesUntried(c state.Cluster, spec state.Spec) bool {
	for r := range c.Releases.Values() {
		introduced := func(name string) bool {
			hash := r.Spec.Services[name].Hash
			return spec.Services[name].Hash == hash && c.Spec.Services[name].Hash != hash
		}
		if slices.ContainsFunc(r.Untried, introduced) {
			return true
		}
	}
	return false
}

// beforeDamage returns the revision whose data a rollback restores by default, or 0. That is the
// target of the active release if it is a rollback, and otherwise the last healthy revision. Unlike
// lastHealthy it skips nothing, because each step further back discards more writes.
func beforeDamage(c state.Cluster) uint64 {
	if abandoned, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1)); abandoned.WithData && abandoned.State == state.ReleaseFailed {
		// The active release has only undone an attempt at the same rollback.
		return abandoned.Back
	}
	for revision := c.Spec.Revision; revision > 0; revision-- {
		switch r, _ := c.Releases.Get(state.ReleaseKey(revision)); {
		case r.State == state.ReleaseHealthy && revision != c.Spec.Revision:
			return revision
		case r.Back != 0:
			return r.Back
		}
	}
	return 0
}

// RepeatsRollback reports whether the active release is the rollback that an operator asks for, so that the request
// must follow that release instead of starting another. The arguments are as in ChooseRollback and ChooseRollbackWithData.
func RepeatsRollback(c state.Cluster, revision uint64, withData bool, backups []string) bool {
	active, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	if active.Back == 0 || (revision != 0 && revision != active.Back) {
		return false
	}
	ro := c.Rollout
	advances := ro.Active() && !ro.Stalled
	switch {
	case withData && len(ro.Restores) > 0:
		return advances && !slices.ContainsFunc(backups, func(id string) bool { return !restoresBackup(c, id) })
	case withData:
		// The name of a backup asks for its restore, even a second time.
		return active.WithData && (len(backups) == 0 || (advances && restoresBackup(c, backups[0])))
	case len(ro.Restores) > 0:
		// A rollback without data cancels the swaps.
		return false
	case ro.Revision != 0:
		return advances && len(ro.Failed) == 0
	}
	// Without a revision, each finished rollback is followed by one that goes further back.
	target, _ := c.Releases.Get(state.ReleaseKey(revision))
	return revision != 0 && target.Spec.Hash == c.Spec.Hash && !c.NeedsMigration(target)
}

// restoresBackup reports whether the open rollback restores a backup, or has just done so.
func restoresBackup(c state.Cluster, id string) bool {
	b, _ := c.FindBackup(id)
	history, _ := c.DataHistories.Get(b.Service)
	isDone := history.Backup == id && history.Restored.After(c.Rollout.Began)
	return isDone || slices.Contains(c.Rollout.Restores, state.Restore{Service: b.Service, Backup: id})
}
