package diff

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/supervisor/state"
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
)

// downtime returns the reason why replacing a number of instances leaves none serving.
func downtime(s state.Service, instances int) Downtime {
	switch {
	case instances == 0 || s.Job != nil:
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

// Deploy predicts the effect of deploying a spec with the given confirmation.
func Deploy(c state.Cluster, spec state.Spec, confirmed *state.Confirmation) (Diff, error) {
	spec.Revision = 0
	d, err := predict(c, spec, state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a dry run", Confirm: everything(c, spec)})
	d.Confirm = unconfirmed(c, spec, confirmed)
	return d, err
}

// Rollback predicts the effect of rolling back to the spec of a retained revision.
func Rollback(c state.Cluster, to state.Spec) (Diff, error) {
	d, err := predict(c, to, state.RollBack{Revision: c.Spec.Revision, To: to.Revision, By: "a dry run", Confirm: everything(c, to)})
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
// rules as the real change.
func predict(c state.Cluster, spec state.Spec, cmd state.Command) (Diff, error) {
	d, err := Between(c.Spec, spec)
	if err != nil || d.Same {
		return d, err
	}
	next, rejected := state.Apply(c.Main(), c.Index+1, state.Proposal{At: c.Time, Commands: []state.Command{c.Scoped(cmd)}})
	if err := errors.Join(rejected...); err != nil {
		return d, err
	}
	next = next.In(c.Scope())
	for n := range d.Services {
		d.Services[n].count(c, next)
	}
	for _, name := range slices.Sorted(maps.Keys(next.Spec.Services)) {
		if scale, _ := next.Scales.Get(name); next.Spec.Services[name].Once() && next.Rollout.Of(name) && !next.Completed(name) && scale.Wanted() > 0 {
			d.Jobs = append(d.Jobs, name)
		}
	}
	d.Warnings = append(state.PasswordWarnings(c.Spec, next.Spec), next.RetentionWarnings(c.Spec, next.Time)...)
	d.Warnings = slices.Concat(d.Warnings, state.ProtectionWarnings(c.Spec, next.Spec), c.DomainWarnings(next.Spec), PoolWarnings(c, next.Spec))
	return d, nil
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

// count sets the effect of the step from c to next on a service's instances.
func (s *Service) count(c, next state.Cluster) {
	now := next.Spec.Services[s.Name]
	if now.Job != nil {
		return
	}
	var n Instances
	running := 0
	serving := 0
	for i := range c.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		running++
		if i.Phase == state.Ready {
			serving++
		}
		switch was, known := c.Definition(s.Name, i.Revision); {
		case i.Revision == now.Hash:
		case known && i.Phase == state.Ready && !i.IsAdopted() && state.OnlyLimits(was, now):
			n.Resize++
		default:
			n.Replace++
		}
	}
	scale, _ := next.Scales.Get(s.Name)
	wanted := scale.Wanted()
	n.Start = max(0, wanted-running)
	n.Stop = max(0, running-wanted)
	n.Replace = min(n.Replace, wanted)
	n.Resize = min(n.Resize, wanted-n.Replace)
	s.Instances = &n
	s.Downtime = ""
	switch {
	case serving == 0:
	case s.Change == Removed:
		s.Downtime = DowntimeRemoved
	case n.Replace == min(running, wanted):
		if s.Downtime = downtime(now, n.Replace); s.Downtime != "" {
			s.LastStart = lastStart(c, s.Name)
		}
	}
}

// lastStart returns the seconds that a service's newest instance took to become ready, or 0.
func lastStart(c state.Cluster, service string) (seconds float64) {
	for e := range c.Events.Values() {
		if e.Kind == state.EventInstanceReady && e.Service == service && e.Reason == "" {
			seconds = e.Duration.Seconds()
		}
	}
	return seconds
}
