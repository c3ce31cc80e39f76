package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Cancellation is what an operator's cancel ends.
type Cancellation struct {
	Command state.Command
	// Task is the restore, recovery or move, or zero if a rollback has none yet.
	Task state.Task
	// Rollback is the revision that a canceled rollback with data would have restored, or 0.
	Rollback uint64
}

// ChooseCancellation returns what to cancel in the view's project. If service is "", there must be only one
// choice. Any error is a *Refusal.
func ChooseCancellation(c state.Cluster, service, by string) (Cancellation, error) {
	rollback, restored := rollbackCancellation(c, by)
	if len(restored) > 0 && (service == "" || slices.Contains(restored, service)) {
		return rollback, nil
	}
	var choices []Cancellation
	var names []string
	running := restored
	for t := range c.Tasks.Values() {
		changed := []string{t.Uses()}
		if t.Kind == state.TaskMove {
			changed = t.Services()
		}
		if len(t.Set) > 0 {
			// Any part cancels its whole set.
			changed = t.Set
		}
		if !t.ChangesLiveData() || !c.Owns(changed[0]) || (len(t.Set) > 0 && c.PartsOf(t)[0].ID != t.ID) {
			continue
		}
		if running = append(running, changed[0]); service == "" || slices.Contains(changed, service) {
			choices = append(choices, Cancellation{Command: state.CancelTask{ID: t.ID, Service: t.Service, By: by}, Task: t})
			names = append(names, changed[0])
		}
	}
	switch {
	case len(choices) == 0:
		return Cancellation{}, nothingToCancel(c, service, running)
	case len(choices) > 1:
		return Cancellation{}, &Refusal{Reason: RefusalUnavailable, Message: "several tasks are running", Hint: "name one of " + strings.Join(names, ", ")}
	}
	return choices[0], nil
}

// nothingToCancel explains that no task matches. running lists the services whose tasks could be canceled.
func nothingToCancel(c state.Cluster, service string, running []string) *Refusal {
	r := &Refusal{
		Reason: RefusalUnavailable, Message: "there is no restore, move or rollback with data to cancel",
		Hint: "it may have finished; run supervisord events",
	}
	_, known := c.Spec.Services[service]
	known = known || slices.ContainsFunc(c.Spec.Databases, func(d state.Database) bool { return d.Name == service })
	if service != "" && !known {
		r = &Refusal{Reason: RefusalUnknown, Message: fmt.Sprintf("unknown service %q", service), Hint: "no restore or move is running"}
	} else if service != "" {
		r.Message = service + " has no restore, move or rollback with data to cancel"
	}
	if running = slices.Compact(slices.Sorted(slices.Values(running))); len(running) > 0 {
		r.Hint = "the data of " + strings.Join(running, ", ") + " is still being replaced or moved; to cancel that, run supervisord cancel " + running[0]
	}
	return r
}

// rollbackCancellation returns the cancellation of the rollback with data in progress, and the services that it restores.
func rollbackCancellation(c state.Cluster, by string) (k Cancellation, services []string) {
	why := "canceled by " + by
	if p, loading := c.LoadingRollback(); loading {
		for _, id := range p.Command.Data.Backups {
			b, _ := c.FindBackup(id)
			services = append(services, b.Service)
		}
		return Cancellation{Command: state.CancelRollback{ID: p.ID, Why: why}, Rollback: p.Command.To}, services
	}
	ro := c.Rollout
	if !ro.Active() || len(ro.Restores) == 0 {
		return k, nil
	}
	for _, r := range ro.Restores {
		services = append(services, r.Service)
	}
	active, _ := c.Releases.Get(state.ReleaseKey(ro.Revision))
	k = Cancellation{Command: state.PauseRollout{Revision: ro.Revision, Why: "its restores were " + why}, Rollback: active.Back}
	if t, _ := c.Tasks.Get(ro.Restores[0].Service); t.Kind == state.TaskRestore && t.Backup == ro.Restores[0].Backup {
		k.Command, k.Task = state.CancelTask{ID: t.ID, Service: t.Service, By: by}, t
	}
	return k, services
}
