package state

import (
	"fmt"
	"slices"
	"time"
)

// CancelTask ends a restore, a recovery or a move that has not committed.
type CancelTask struct {
	ID      string `json:"id"`
	Service string `json:"service"`
	By      string `json:"by"`
}

func (cmd CancelTask) apply(ch *change) error {
	t, _ := ch.Tasks.Get(cmd.Service)
	switch {
	case t.ID != cmd.ID:
		return refuse("task %s has already finished", cmd.ID)
	case !t.ChangesLiveData():
		return refuse("task %s changes no live data", t.ID)
	case t.Irrevocable():
		return refuse("task %s is already swapping the data", t.ID)
	}
	return FinishTask{ID: t.ID, Service: t.Service, Error: "canceled by " + cmd.By}.apply(ch)
}

// ChangesLiveData reports whether a task replaces or moves the data that a service uses.
func (t Task) ChangesLiveData() bool { return t.replacesData() || t.Kind == TaskMove }

// repeatWithin is how long after a restore the same order counts as a retry. It is shorter than an hour,
// because a script may reset a service from one backup on a schedule.
const repeatWithin = 30 * time.Minute

// AlreadyRestored returns the recent restore that a task would repeat, which would discard the writes since.
func (c Cluster) AlreadyRestored(t Task, now time.Time) (last TaskResult, isRepeated bool) {
	service := t.Uses()
	// The end of another service's archive is different data each time.
	point, isPoint := ParsePoint(t.Backup)
	isRefresh := isPoint && point.At.IsZero() && service != point.Service
	if t.Kind != TaskRestore || !t.replacesData() || isRefresh || c.isDisposable(service) {
		return last, false
	}
	for r := range c.TaskResults.Values() {
		if mayHaveSwapped := r.Error == "" || r.Irrevocable(); r.replacesData() && r.Uses() == service && mayHaveSwapped {
			last = r
		}
	}
	scale, _ := c.Scales.Get(service)
	isMissing := slices.ContainsFunc(c.currentStorage(service), func(s Storage) bool { return s.Missing != "" })
	// After a deploy or a migration, the order is no retry. The service may even have other storage.
	view := c.For(service)
	active, _ := view.Releases.Get(ReleaseKey(view.Spec.Revision))
	history, _ := c.DataHistories.Get(service)
	hasMovedOn := active.At.After(last.Ended) || slices.ContainsFunc(history.Changes, func(change DataChange) bool { return change.At.After(last.Ended) })
	isInUse := last.Error == "" && scale.Rewind.Host == "" && !isMissing && !hasMovedOn
	// The daemon may have added a location to the first order.
	isSame := last.Kind == TaskRestore && last.Backup == t.Backup && last.Only == t.Only && (t.From == "" || t.From == last.From)
	return last, isInUse && isSame && now.Sub(last.Ended) < repeatWithin
}

// AwaitsMigration reports whether a task with AfterMigration still has to wait. A migration on a lost host may
// never end, so it is an error.
func (c Cluster) AwaitsMigration(t Task, now time.Time) (bool, error) {
	if !t.AfterMigration {
		return false, nil
	}
	t.AfterMigration = false
	b, blocked := c.BlockerOf(now, c.TaskOperations(t)...)
	if !blocked || b.Kind != OperationMigrate {
		return false, nil
	}
	if c.OnLostHost(b.Job) {
		return false, fmt.Errorf("the migration %s may still be running on the lost host %s", b.Job.Name, b.Job.Host)
	}
	return true, nil
}
