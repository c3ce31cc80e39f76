package state

import (
	"fmt"
	"slices"
	"time"
)

// PreparedRollback is a rollback with data that loads its copies before it changes the revision.
// It is stored with the release that it replaces.
type PreparedRollback struct {
	PrepareRollback
	// ID is never reused.
	ID    uint64    `json:"id"`
	Began time.Time `json:"began"`
	// Result is the revision that the rollback has created, or 0.
	Result uint64 `json:"result,omitempty"`
	// Error is the reason if the rollback has failed before it changed any data.
	Error string `json:"error,omitempty"`
}

// Loading reports whether the rollback is waiting for its copies.
func (p PreparedRollback) Loading() bool { return p.ID != 0 && p.Result == 0 && p.Error == "" }

func (p PreparedRollback) loads(t Task) bool {
	return t.ForRollback && slices.Contains(p.Loads, Restore{Service: t.Service, Backup: t.Backup})
}

func (p PreparedRollback) leadsTo(cmd RollBack) bool {
	if !p.Loading() || cmd.Data == nil {
		return false
	}
	return p.Command.To == cmd.To && slices.Equal(p.Command.Data.Backups, cmd.Data.Backups)
}

// PrepareRollback starts a rollback with data. The leader proposes Command once the copies in Loads
// are ready. It replaces a different rollback that is still loading.
type PrepareRollback struct {
	Command RollBack  `json:"command"`
	Loads   []Restore `json:"loads"`
}

// CancelRollback ends a rollback that is loading.
type CancelRollback struct {
	ID  uint64 `json:"id"`
	Why string `json:"why"`
}

// RollbackFrom returns the last rollback that was prepared while a revision was active, or the zero value.
func (c Cluster) RollbackFrom(revision uint64) PreparedRollback {
	if r, _ := c.Releases.Get(ReleaseKey(revision)); r.Rollback != nil {
		return *r.Rollback
	}
	return PreparedRollback{}
}

// LoadingRollback returns the project's rollback that is waiting for its copies, if there is one.
func (c Cluster) LoadingRollback() (PreparedRollback, bool) {
	p := c.RollbackFrom(c.Spec.Revision)
	return p, p.Loading()
}

// AwaitsCopy reports whether a rollback still needs the copy that a task loads.
func (c Cluster) AwaitsCopy(t Task) bool {
	if p, loading := c.LoadingRollback(); loading && p.loads(t) {
		return true
	}
	return c.Rollout.Active() && c.Rollout.restoring(t.Backup)
}

// rollbackRestores reports whether a rollback in progress has yet to restore a backup.
func (c Cluster) rollbackRestores(id string) bool {
	p, loading := c.LoadingRollback()
	return (loading && slices.Contains(p.Command.Data.Backups, id)) || c.Rollout.restoring(id)
}

func (ch *change) putRollback(p PreparedRollback) {
	ch.amend(p.Command.Revision, func(r *Release) { r.Rollback = &p })
}

func (cmd PrepareRollback) apply(ch *change) error {
	to, restores, err := cmd.Command.check(ch)
	if err != nil {
		return err
	}
	isForeign := func(r Restore) bool { return !slices.Contains(restores, r) }
	if len(cmd.Loads) == 0 || slices.ContainsFunc(cmd.Loads, isForeign) {
		return refuse("a prepared rollback must load backups that it restores")
	}
	if err := ch.confirmStorage(to.Spec, cmd.Command.Confirm); err != nil {
		return err
	}
	if p, _ := ch.LoadingRollback(); p.leadsTo(cmd.Command) {
		return nil
	}
	if ch.Rollout.Active() && !ch.Rollout.Stalled && len(ch.Rollout.Restores) > 0 {
		return refuse("revision %d is still restoring %s", ch.Spec.Revision, ch.Rollout.Restores[0].Service)
	}
	ch.cancelRollback("another rollback has replaced it")
	ch.putRollback(PreparedRollback{PrepareRollback: cmd, ID: ch.index, Began: ch.now})
	return nil
}

func (cmd CancelRollback) apply(ch *change) error {
	if p, loading := ch.LoadingRollback(); !loading || p.ID != cmd.ID || cmd.Why == "" {
		return refuse("rollback %d is not loading", cmd.ID)
	}
	ch.cancelRollback(cmd.Why)
	return nil
}

// cancelRollback ends the rollback that is loading, if there is one. The leader then ends its tasks.
func (ch *change) cancelRollback(why string) {
	p, loading := ch.LoadingRollback()
	if !loading {
		return
	}
	p.Error = why
	ch.putRollback(p)
	ch.event(Event{Kind: EventRollbackCanceled, Revision: ch.Spec.Revision, Previous: p.Command.To, Reason: why})
}

// passOnRollback calls begin, which starts the release of cmd, and updates the rollback that is loading.
// That rollback outlasts an automatic one, which restores no data.
func (ch *change) passOnRollback(cmd RollBack, begin func()) {
	p, loading := ch.LoadingRollback()
	switch {
	case p.leadsTo(cmd):
		p.Result = ch.Spec.Revision + 1
		ch.putRollback(p)
		begin()
	case loading && cmd.Failed:
		ch.amend(ch.Spec.Revision, func(r *Release) { r.Rollback = nil })
		begin()
		p.Command.Revision = ch.Spec.Revision
		ch.putRollback(p)
	default:
		begin()
	}
}

// abandonRollback fails the prepared rollback of a restore that has failed, and reports whether it did.
// If the rollback has already replaced the code, the leader returns to the replaced revision. That
// requires that the revision was healthy, and that all of its data is still in use.
func (ch *change) abandonRollback(t Task, cmd FinishTask) bool {
	if cmd.Error == "" || cmd.leavesDoubt(t) {
		return false
	}
	why := fmt.Sprintf("the restore of %s from %s failed: %s", t.Service, t.Backup, cmd.Error)
	if p, loading := ch.LoadingRollback(); loading && p.loads(t) {
		ch.cancelRollback(why)
		return true
	}
	replaced, _ := ch.Releases.Get(ReleaseKey(ch.Spec.Revision - 1))
	p := ch.RollbackFrom(replaced.Revision)
	if p.Result != ch.Spec.Revision || !p.loads(t) || !ch.Rollout.Active() {
		return false
	}
	if replaced.State != ReleaseHealthy || !ch.swappedNothing(p) {
		return false
	}
	p.Error = why
	ch.putRollback(p)
	return true
}

// swappedNothing reports whether none of the open rollback's restores has replaced data or is about to.
func (c Cluster) swappedNothing(p PreparedRollback) bool {
	maySwap := func(r Restore) bool {
		t, _ := c.Tasks.Get(r.Service)
		return r.isRestoredBy(t) && (t.Irrevocable() || !t.ForRollback)
	}
	return len(c.Rollout.Restores) == len(p.Command.Data.Backups) && !slices.ContainsFunc(c.Rollout.Restores, maySwap)
}

// AbandonedRollback returns the command that undoes the open rollback, if that has failed without changing any data.
func (c Cluster) AbandonedRollback() (RollBack, bool) {
	p := c.RollbackFrom(c.Spec.Revision - 1)
	abandoned := p.Result == c.Spec.Revision && p.Error != ""
	if !abandoned || !c.Rollout.Active() || !c.swappedNothing(p) {
		return RollBack{}, false
	}
	return RollBack{Revision: p.Result, To: p.Command.Revision, By: "supervisord", Failed: true, Why: p.Error}, true
}

// forgetAbandonment lets a paused rollback repeat its restores when it is resumed.
func (ch *change) forgetAbandonment() {
	if p := ch.RollbackFrom(ch.Spec.Revision - 1); p.Result == ch.Spec.Revision && p.Error != "" {
		p.Error = ""
		ch.putRollback(p)
	}
}
