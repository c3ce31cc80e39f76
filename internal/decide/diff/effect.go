package diff

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Instances counts what a change does to a service's instances.
type Instances struct {
	Start   int `json:"start"`
	Replace int `json:"replace"`
	// Resize counts the instances that get new limits without a restart.
	Resize int `json:"resize"`
	Stop   int `json:"stop"`
}

// Downtime is the reason why a change makes a service unavailable.
type Downtime string

// The reasons for downtime.
const (
	DowntimeStateful  Downtime = "stateful"
	DowntimeStopFirst Downtime = "stop_first"
	DowntimeFixedPort Downtime = "fixed_port"
	DowntimeRemoved   Downtime = "removed"
	// DowntimeConnections means that a database has no connections for an additional instance.
	DowntimeConnections Downtime = "connections"
	// DowntimeDependency lasts while a dependency restarts, and DowntimeLogin until the service has its new login.
	DowntimeDependency Downtime = "dependency"
	DowntimeLogin      Downtime = "login"
)

// downtime returns the reason why replacing a number of instances leaves none serving.
func downtime(s state.Service, instances int) Downtime {
	switch {
	case instances == 0 || s.Once():
		return ""
	case s.Stateful:
		return DowntimeStateful
	case instances > max(1, s.Update.Parallelism):
		return ""
	case s.Container.PerHost() == 1:
		return DowntimeFixedPort
	case s.Update.StopFirst:
		return DowntimeStopFirst
	}
	return ""
}

// minimum returns the lowest number of instances that a service runs with.
func minimum(s state.Service) int {
	if s.Autoscale != nil {
		return s.Autoscale.Min
	}
	return s.Replicas
}

// Request holds what affects a deploy besides its spec.
type Request struct {
	Confirmed *state.Confirmation
	// Up also starts the services that a down has stopped.
	Up          bool
	Connections []plan.ConnectionUsage
}

// Deploy predicts the effect of deploying a spec.
func Deploy(c state.Cluster, spec state.Spec, r Request) (Diff, error) {
	spec.Revision = 0
	var cmd state.Command
	switch paused := c.Rollout.Paused || c.Rollout.Stalled; {
	case !c.Spec.Same(spec):
		cmd = state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: dryRun, Confirm: everything(c, spec)}
	case paused:
		cmd = state.ResumeRollout{Revision: c.Rollout.Revision, By: dryRun}
	}
	d, err := predict(c, spec, cmd, r)
	_, d.Resumes = cmd.(state.ResumeRollout)
	d.Confirm = unconfirmed(c, spec, r.Confirmed)
	return d, err
}

const dryRun = "a dry run"

// Rollback predicts the effect of rolling back to the spec of a retained revision.
func Rollback(c state.Cluster, to state.Spec) (Diff, error) {
	var cmd state.Command
	if !c.Spec.Same(to) {
		cmd = state.RollBack{Revision: c.Spec.Revision, To: to.Revision, By: dryRun, Confirm: everything(c, to)}
	}
	d, err := predict(c, to, cmd, Request{})
	d.Confirm = unconfirmed(c, to, nil)
	return d, err
}

func unconfirmed(c state.Cluster, spec state.Spec, confirmed *state.Confirmation) *Confirm {
	if e := c.CheckChange(spec, confirmed); e != nil {
		return &Confirm{Reason: e.Error(), Flags: e.Flags()}
	}
	return nil
}

// everything returns a confirmation of all steps to a spec.
func everything(c state.Cluster, spec state.Spec) *state.Confirmation {
	return &state.Confirmation{Project: c.Spec.Project, Storage: union(c.Spec.Services, spec.Services)}
}

// predict applies a command to a copy of the state, so that the counts follow the same
// rules as the real change. The command may be nil.
func predict(c state.Cluster, spec state.Spec, cmd state.Command, r Request) (Diff, error) {
	d, err := Between(c.Spec, spec)
	next := c
	if err == nil && cmd != nil {
		next, err = applied(next, cmd)
	}
	var started []string
	if r.Up {
		started = next.Down()
	}
	for _, name := range started {
		if err == nil {
			next, err = applied(next, state.StartService{Service: name, By: dryRun})
		}
	}
	if err != nil || (cmd == nil && len(started) == 0) {
		return d, err
	}
	step{before: c, after: next, started: started, connections: r.Connections}.addTo(&d)
	d.Warnings = append(state.PasswordWarnings(c.Spec, next.Spec), next.RetentionWarnings(c.Spec, next.Time)...)
	d.Warnings = slices.Concat(d.Warnings, state.ProtectionWarnings(c.Spec, next.Spec), c.DomainWarnings(next.Spec), PoolWarnings(c, next.Spec))
	if c.Canary.Active() && !next.Canary.Active() {
		d.Warnings = append(d.Warnings, "this aborts the canary, whose instances stop")
	}
	return d, nil
}

func applied(c state.Cluster, cmd state.Command) (state.Cluster, error) {
	next, rejected := state.Apply(c.Main(), c.Index+1, state.Proposal{At: c.Time, Commands: []state.Command{c.Scoped(cmd)}})
	return next.In(c.Scope()), errors.Join(rejected...)
}

// PoolWarnings announces the machines that the change to a spec orders or deletes, or may lose track of.
func PoolWarnings(c state.Cluster, next state.Spec) (warnings []string) {
	was := cmp.Or(c.Spec.HostPool, &state.HostPool{})
	now := cmp.Or(next.HostPool, &state.HostPool{})
	machines := 0
	for m := range c.Machines.Values() {
		if m.Phase != state.MachineDeleting {
			machines++
		}
	}
	if machines > 0 && len(was.Exec) > 0 && len(now.Exec) > 0 && !was.SameProvider(*now) {
		warnings = []string{"x-supervisor.host_pool: with its new arguments, exec must still list and delete the existing machines"}
	}
	switch {
	case now.Max < min(was.Max, machines):
		return append(warnings, fmt.Sprintf("x-supervisor.host_pool: machines will be drained and deleted (%d to %d)", machines, now.Max))
	case now.Min > max(was.Min, machines):
		return append(warnings, fmt.Sprintf("x-supervisor.host_pool: machines will be created and billed (%d to %d)", machines, now.Min))
	}
	return warnings
}
