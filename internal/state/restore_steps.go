package state

import (
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A restore loads a copy alongside the live data, commits, and then swaps the two. The load changes
// nothing, so it may be repeated or abandoned. A committed swap is repeated until its outcome is known.

// RestoreSteps is the progress of a restore that replaces live data.
type RestoreSteps struct {
	// ForRollback means that the leader commits the swap, once a rollback has replaced the code.
	ForRollback bool `json:"for_rollback,omitempty"`
	// Loaded is when the copy was complete and checked.
	Loaded time.Time `json:"loaded,omitzero"`
	// Committed means that the task's host may swap.
	Committed bool `json:"committed,omitempty"`
	// Set lists the stores that are swapped together, if this is one of them. WritersStopped is when
	// the services that may use them were told to stop. Both require stateformat.Sets.
	Set            []string  `json:"set,omitempty"`
	WritersStopped time.Time `json:"writers_stopped,omitzero"`
	// InServer means that the copy of a set's part is inside the live server, which must run for the swap.
	InServer bool `json:"in_server,omitempty"`
}

// ReportLoaded records that the copy of a restore is ready. It also commits the swap, unless the
// restore is for a rollback or part of a set.
type ReportLoaded struct {
	Task    string `json:"task"`
	Service string `json:"service"`
	// InServer is only set for a part of a set.
	InServer bool `json:"in_server,omitempty" since:"25"`
}

// CommitSwap lets a rollback's restore, or all restores of a set, replace the live data.
type CommitSwap struct {
	Task    string `json:"task"`
	Service string `json:"service"`
}

func (ch *change) runningRestore(service, id string) (Task, error) {
	t, _ := ch.Tasks.Get(service)
	if t.ID != id || t.Kind != TaskRestore {
		return t, refuse("task %s was canceled", id)
	}
	return t, nil
}

func (cmd ReportLoaded) apply(ch *change) error {
	t, err := ch.runningRestore(cmd.Service, cmd.Task)
	if err != nil || !t.Loaded.IsZero() {
		return err
	}
	t.Loaded, t.InServer = ch.now, cmd.InServer
	if !t.ForRollback && len(t.Set) == 0 {
		return ch.commitSwap(t)
	}
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	return nil
}

func (cmd CommitSwap) apply(ch *change) error {
	t, err := ch.runningRestore(cmd.Service, cmd.Task)
	switch {
	case err != nil:
		return err
	case t.Loaded.IsZero():
		return refuse("task %s has not loaded its copy", t.ID)
	case (t.ForRollback || len(t.Set) == 0) && (!ch.Rollout.Active() || !ch.Rollout.restoring(t.Backup)):
		return refuse("no rollback is waiting for task %s", t.ID)
	case len(t.Set) > 0 && !t.Committed:
		return ch.commitSet(t)
	}
	return ch.commitSwap(t)
}

func (ch *change) commitSwap(t Task) error {
	if ch.switching(t.Uses()) {
		return refuse("the primary of %s is being switched", t.Uses())
	}
	t.Committed = true
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	return nil
}

// Irrevocable reports whether a restore may have started to replace live data.
func (t Task) Irrevocable() bool { return t.Committed || t.Swapping() }

// OutlastsSilence reports whether a task stays assigned to a host that has just been lost.
func (c Cluster) OutlastsSilence(t Task) bool {
	commitsFirst := t.Kind == TaskRestore && t.replacesData() && c.Supports(stateformat.Avoidance)
	return commitsFirst || t.Irrevocable()
}

// leavesDoubt reports whether a failed task may have replaced the live data nevertheless.
func (cmd FinishTask) leavesDoubt(t Task) bool {
	return cmd.Error != "" && t.Committed && !cmd.Unchanged
}

// restoreCheckPrefix starts the Task.To of a restore that only checks its backup.
const restoreCheckPrefix = "check:"

// RestoreCheck returns the Task.To of a restore that changes nothing. The task succeeds if the backup
// is intact and fits its service in the given revision.
func RestoreCheck(revision uint64) string {
	return restoreCheckPrefix + strconv.FormatUint(revision, 10)
}

// ParseRestoreCheck is the inverse of RestoreCheck. It reports false for any other Task.To.
func ParseRestoreCheck(to string) (revision uint64, ok bool) {
	number, ok := strings.CutPrefix(to, restoreCheckPrefix)
	revision, err := strconv.ParseUint(number, 10, 64)
	return revision, ok && err == nil
}

func isRestoreCheck(to string) bool {
	_, ok := ParseRestoreCheck(to)
	return ok
}
