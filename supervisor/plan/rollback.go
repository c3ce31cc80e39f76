package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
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
	if revision == 0 && withData {
		revision = beforeDamage(c)
		if refusal := refuseDoubtfulData(c, revision); refusal != nil {
			return p, refusal
		}
	} else if revision == 0 {
		revision = lastHealthy(c)
	}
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
	p.Warnings = append(rollbackWarnings(c.Spec, target.Spec), c.DomainWarnings(target.Spec)...)
	if !withData {
		if p.Migrates = c.NeedsMigration(target); p.Migrates {
			p.Warnings = append(p.Warnings, fmt.Sprintf("the data lacks the migration of revision %d, so its jobs run as in a deploy", revision))
		}
		return p, nil
	}
	if p.Backups, err = RollbackBackups(c, target); err != nil {
		return Rollback{}, err
	}
	p.Command.Data, p.Warnings = &state.RollbackData{}, append(p.Warnings, lostWriterWarnings(c, target.Spec)...)
	if revertsOnlyCode(target) {
		p.Warnings = append(p.Warnings, fmt.Sprintf("revision %d was a rollback without data, so its data includes what revision %d "+
			"changed; for earlier data, see supervisord backup list", revision, revision-1))
	}
	for _, b := range p.Backups {
		// The code must not be rolled back for a restore that can never start.
		home := c.HomeOf(c.Spec.Services[b.Service])
		if refusal := refuseOtherStore(c, target, b, home); refusal != nil {
			return Rollback{}, refusal
		}
		if b.Unavailable() {
			return Rollback{}, &Refusal{Reason: RefusalUnavailable, Message: b.Absence(), Hint: "see backup_missing in the runbooks"}
		} else if home != "" && !b.ReadableOn(home) {
			return Rollback{}, &Refusal{
				Reason: RefusalUnavailable, Message: fmt.Sprintf("%s is stored only on host %s, and the data of %s is on %s", b.ID, b.Host, b.Service, home),
				Hint: fmt.Sprintf("move the data back first: supervisord data move %s --to %s", b.Service, b.Host),
			}
		}
		p.Command.Data.Backups = append(p.Command.Data.Backups, b.ID)
		p.Discards = max(p.Discards, now.Sub(b.Began))
	}
	return p, nil
}

// unnoticedDamage is how long a team may use data that a failed release has damaged without noticing it.
const unnoticedDamage = 4 * 24 * time.Hour

func revertsOnlyCode(r state.Release) bool { return r.Back != 0 && !r.WithData }

// refuseDoubtfulData rejects a default revision whose data a recent failed release may have damaged, as when
// CI repeats a deploy. Only an operator can weigh that against the writes that earlier data lacks.
func refuseDoubtfulData(c state.Cluster, revision uint64) *Refusal {
	release := func(n uint64) state.Release {
		r, _ := c.Releases.Get(state.ReleaseKey(n))
		return r
	}
	undone, target, next := release(revision-1), release(revision), release(revision+1)
	failedAgain := undone.State == state.ReleaseFailed && next.State == state.ReleaseFailed
	doubtful := revertsOnlyCode(target) && failedAgain
	alreadyChosen := release(c.Spec.Revision).WithData
	if !doubtful || alreadyChosen || next.At.Sub(target.At) > unnoticedDamage {
		return nil
	}
	earlier := target
	for revertsOnlyCode(earlier) {
		earlier = release(earlier.Back)
	}
	step := "restore a backup from supervisord backup list"
	if earlier.Revision != 0 {
		step = fmt.Sprintf("run supervisord rollback %d --with-data", earlier.Revision)
	}
	return &Refusal{
		Reason:  RefusalUnavailable,
		Message: fmt.Sprintf("the data of revision %d includes what revision %d changed before it was rolled back", revision, undone.Revision),
		Hint:    fmt.Sprintf("for earlier data, %s; to accept this data, run supervisord rollback %d --with-data", step, revision),
	}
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
func rollbackWarnings(active, target state.Spec) []string {
	warnings := append(state.PasswordWarnings(active, target), state.ProtectionWarnings(active, target)...)
	if target.Inputs == nil && active.Inputs != nil && len(active.Inputs.Files) > 0 {
		warnings = append(warnings, fmt.Sprintf(
			"revision %d has no record of its files, so secrets and mounted files keep the content that they have on each host", target.Revision))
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
