package plan

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// draft is the input of a round and its result so far. A pass that neither places nor replaces
// instances takes only the draft, which keeps the free capacity and the stages out of its reach.
type draft struct {
	View
	Result
	// pass is the name of the current pass.
	pass string
}

// do applies a step to the round's copy of the state and records it. A step
// that the state rejects, or that some host does not support yet, is dropped,
// so that the round's copy stays accurate.
func (d *draft) do(cmd state.Command, why string) bool { return d.try(cmd, why) == nil }

// try is like do, but returns the reason for a rejection.
func (d *draft) try(cmd state.Command, why string) error {
	if err := d.Cluster.CanPropose(cmd); err != nil {
		return err
	}
	p := state.Proposal{At: d.Now, Commands: []state.Command{cmd}, Corrections: d.Cluster.Corrections}
	after, errs := state.Apply(d.Cluster, d.Cluster.Index+1, p)
	if errs[0] != nil {
		return errs[0]
	}
	d.Cluster = after
	d.Steps = append(d.Steps, Step{Command: d.Cluster.Scoped(cmd), Why: why, Pass: d.pass})
	return nil
}

// wake schedules a round for a time, unless an earlier round is scheduled.
func (d *draft) wake(at time.Time) {
	if d.Next.IsZero() || at.Before(d.Next) {
		d.Next = at
	}
}

// elapsed reports whether a period has ended, and otherwise schedules a round for its end.
func (d *draft) elapsed(since time.Time, period time.Duration) bool {
	if until := since.Add(period); d.Now.Before(until) {
		d.wake(until)
		return false
	}
	return true
}

// pend records why a service is waiting, unless it already has a reason.
func (d *draft) pend(service, why string) {
	if _, reported := d.Pending[service]; !reported {
		d.Pending[service] = why
	}
}

// enter switches the round to the view of a project, and returns the function that switches back.
func (d *draft) enter(project string) (leave func()) {
	was := d.Cluster.Scope()
	d.Cluster = d.Cluster.In(project)
	return func() { d.Cluster = d.Cluster.In(was) }
}
