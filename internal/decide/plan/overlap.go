package plan

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// The state decides which operations may overlap. This file names what the planner's steps wait for.

// blocker returns what operations must wait for, and schedules a round for the end of a limited wait.
func (d *draft) blocker(wanted ...state.Operation) (state.Blocker, bool) {
	b, blocked := d.Cluster.BlockerOf(d.Now, wanted...)
	if !b.Until.IsZero() {
		d.wake(b.Until)
	}
	return b, blocked
}

// waitingFor describes the wait for an operation.
func waitingFor(c state.Cluster, b state.Blocker) string {
	why := "waiting for " + b.Phrase() + " to finish"
	if b.Kind == state.OperationMigrate {
		why += ", because it uses " + b.Service + abortHint(c, b.Job)
	}
	return why
}

// awaitsTurn returns why operations must wait, or "" if they can start.
func (d *draft) awaitsTurn(wanted ...state.Operation) string {
	if b, blocked := d.blocker(wanted...); blocked {
		return waitingFor(d.Cluster, b)
	}
	return ""
}

// backupAwaitsTurn is awaitsTurn for a backup on a host.
func (d *draft) backupAwaitsTurn(service, host string) string {
	return d.awaitsTurn(d.Cluster.TaskOperations(state.Task{Kind: state.TaskBackup, Service: service, Host: host})...)
}

// jobAwaitsTurn is awaitsTurn for a job. It records the wait as an event, which the deploy command prints.
func (d *draft) jobAwaitsTurn(s state.Service) string {
	b, blocked := d.blocker(d.Cluster.JobOperations(s)...)
	if !blocked {
		return ""
	}
	why := waitingFor(d.Cluster, b)
	if object := cmp.Or(b.Task.ID, b.Service, b.Host); !waitAnnounced(d.Cluster, s.Name, object) {
		d.do(state.Note{Event: state.Event{Kind: state.EventJobWaiting, Service: s.Name, Object: object, Reason: why}}, why)
	}
	return why
}

// waitAnnounced reports whether an event records that the due run of a job is waiting for an object.
func waitAnnounced(c state.Cluster, job, object string) bool {
	run, _ := c.Jobs.Get(job)
	for e := range c.Events.Values() {
		if e.Kind == state.EventJobWaiting && e.Service == job && e.Object == object && !e.At.Before(run.Due) {
			return true
		}
	}
	return false
}

// stopAwaitsTurn is awaitsTurn for the replacement of a database, or of a service that is down meanwhile.
func (d *draft) stopAwaitsTurn(s state.Service) string {
	stop := s.StopOperation()
	seamless := !s.Stateful && !s.Update.StopFirst && stop.Kind != state.OperationRestart
	if s.Once() || seamless {
		return ""
	}
	if !slices.ContainsFunc(slices.Collect(d.Cluster.Replicas(s.Name)), state.Instance.Active) {
		// The update takes nothing away from the other operation, which may even be waiting for it.
		return ""
	}
	b, blocked := d.blocker(stop)
	// The update of an unhealthy server may be its repair, and only a migration cannot be repeated.
	if !blocked || (d.Cluster.Working(s.Name) == 0 && b.Kind != state.OperationMigrate) {
		return ""
	}
	return waitingFor(d.Cluster, b)
}

// updateAwaitsTurn is stopAwaitsTurn if the update of a service has an instance to replace, and otherwise "".
func (d *draft) updateAwaitsTurn(s state.Service) string {
	for i := range d.Cluster.Replicas(s.Name) {
		if i.Active() && superseded(s, i) {
			return d.stopAwaitsTurn(s)
		}
	}
	return ""
}

// isQueued reports whether the update of a service, or the due run of a job, waits for an operation
// that is known to be working.
func (d *draft) isQueued(s state.Service) bool {
	var wanted []state.Operation
	if s.Once() && !d.Cluster.Completed(s.Name) {
		wanted = d.Cluster.JobOperations(s)
	} else if d.updateAwaitsTurn(s) != "" {
		wanted = append(wanted, s.StopOperation())
	}
	b, blocked := d.blocker(wanted...)
	silent := b.Kind == state.OperationMigrate && d.Cluster.OnLostHost(b.Job)
	return blocked && !silent
}

// urgentDrain returns a drain that waits for no other operation.
func urgentDrain(i state.Instance, why string) state.Drain {
	return state.Drain{ID: i.ID, Why: why, Urgent: true}
}

// dependencies returns the direct and indirect dependencies of a service.
func dependencies(spec state.Spec, service string) []string {
	found := []string{service}
	for n := 0; n < len(found); n++ {
		for _, d := range spec.Services[found[n]].DependsOn {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
	}
	return found[1:]
}
