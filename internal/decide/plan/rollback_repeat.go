package plan

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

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
