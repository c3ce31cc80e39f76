package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// Default grace periods, for services without stop_grace_period.
const (
	// DefaultStopGrace is Docker's default. It applies to stateless services.
	DefaultStopGrace = 10 * time.Second
	// StatefulStopGrace applies to stateful services other than databases.
	StatefulStopGrace = time.Minute
	// DatabaseStopGrace leaves time for a final checkpoint or snapshot.
	DatabaseStopGrace = 5 * time.Minute
)

// RequestDrain returns the time that a draining instance has for requests whose responses have not started. Unless
// the file sets drain, that is as long as nginx waits for them. gRPC calls share connections, so they cannot be counted.
func (s Service) RequestDrain() time.Duration {
	if s.Ingress == nil || s.Drain != DefaultDrain || s.ExplicitDrain || s.Ingress.Protocol == lbconfig.ProtocolGRPC {
		return s.Drain
	}
	return max(s.Drain, cmp.Or(s.Ingress.Timeouts.Read, lbconfig.DefaultRead))
}

// GracePeriod returns the time between the stop signal and SIGKILL.
//
// The longer defaults are applied here rather than in Container.StopGrace, which
// is part of the service's hash.
func (s Service) GracePeriod() time.Duration {
	grace := cmp.Or(s.Container.StopGrace, DefaultStopGrace)
	switch {
	case grace != DefaultStopGrace, s.ExplicitGrace, s.Once():
		return grace
	case s.isDatabase():
		return DatabaseStopGrace
	case s.Stateful:
		return StatefulStopGrace
	}
	return grace
}

// StartTimeout returns how long an instance may take from its container's start
// until it is ready. After that, a stateless instance fails and a stateful
// instance is reported as slow.
func (s Service) StartTimeout() time.Duration {
	limit := cmp.Or(s.Update.ReadyWithin, DefaultReadyWithin)
	if hc := s.Container.Healthcheck; hc != nil {
		limit += hc.StartPeriod
	}
	return limit
}

// OwnDefinition returns the newest definition of the service that has the
// instance's hash, even if the service has since been changed or removed. It
// returns false if the instance was adopted or its revision has been pruned.
func (c Cluster) OwnDefinition(i Instance) (own Service, ok bool) {
	c = c.For(i.Service)
	if s, found := c.ServiceOf(i); found && s.Hash == i.Revision {
		return s, true
	}
	if s, found := c.Canary.Spec.Services[i.Service]; found && s.Hash == i.Revision {
		own = s
		ok = true
	}
	for r := range c.Releases.Values() {
		if s, found := r.Spec.Services[i.Service]; found && s.Hash == i.Revision {
			own = s
			ok = true
		}
	}
	return own, ok
}

// HoldsData reports whether an instance is stateful, according to either its own
// definition or the active one.
func (c Cluster) HoldsData(i Instance) bool {
	c = c.For(i.Service)
	own, _ := c.OwnDefinition(i)
	return own.Stateful || c.Spec.Services[i.Service].Stateful
}

// HasWayBack reports whether a failure of the release in progress would return a service to a healthy definition.
func (c Cluster) HasWayBack(service string) bool {
	c = c.For(service)
	good, _ := c.Releases.Get(ReleaseKey(c.Rollout.Good))
	_, existed := good.Spec.Services[service]
	return existed && c.Rollout.Active() && !c.Rollout.Back && c.Rollout.Of(service)
}

// Working returns the number of a service's instances that can do their job: they
// are ready, pass their health check and run on a host that is not lost.
// A global service counts one instance per eligible host.
func (c Cluster) Working(service string) int {
	c = c.For(service)
	if s := c.Spec.Services[service]; s.Global {
		return c.workingHosts(s)
	}
	n := 0
	for i := range c.Replicas(service) {
		if h, _ := c.Hosts.Get(i.Host); i.Phase == Ready && i.Unhealthy == "" && !h.IsLost() {
			n++
		}
	}
	return n
}

// incompleteInRollout returns a long-running service of the rollout that has fewer
// working instances than desired, or "" if there is none. full is as in FinishRollout.
func (c Cluster) incompleteInRollout(full bool) string {
	for _, name := range c.Rollout.Services {
		scale, _ := c.Scales.Get(name)
		s := c.Spec.Services[name]
		want := scale.Wanted()
		if full && s.Autoscale != nil {
			want = min(want, s.Autoscale.Min)
		}
		if !s.Once() && !c.Completed(name) && c.Working(name) < want {
			return name
		}
	}
	return ""
}

// awaitAddedReplicas adds the services whose deploy.replicas has increased to the
// rollout, so that the release is not healthy before the new instances work.
func (ch *change) awaitAddedReplicas(old Spec) {
	if !ch.Supports(stateformat.Lifecycle) {
		return
	}
	for name, s := range ch.Spec.Services {
		was := old.Services[name]
		spreads := s.Global && (!was.Global || !slices.Equal(s.Placement.Constraints, was.Placement.Constraints))
		addsReplicas := s.Autoscale == nil && !s.Once() && s.Replicas > was.Replicas
		if (spreads || addsReplicas) && !ch.Rollout.Of(name) {
			ch.Rollout.Services = append(ch.Rollout.Services, name)
		}
	}
	slices.Sort(ch.Rollout.Services)
}

// RolledBackAutomatically reports whether the active revision is the automatic
// rollback of a failed release.
func (c Cluster) RolledBackAutomatically() bool {
	active, _ := c.Releases.Get(ReleaseKey(c.Spec.Revision))
	if active.Back == 0 {
		return false
	}
	previous, _ := c.Releases.Get(ReleaseKey(c.Spec.Revision - 1))
	return previous.State == ReleaseFailed
}

// ReportSlowStart records that a stateful instance, or a service's only hope, has exceeded its start timeout.
// The instance keeps running.
type ReportSlowStart struct {
	ID string `json:"id"`
	// Reason is the result of the latest health check.
	Reason string `json:"reason"`
	// Misconfigured is set if the application has started, but not as its health check expects, so that more
	// time is unlikely to help. It requires stateformat.ExactDeploys.
	Misconfigured bool `json:"misconfigured,omitempty" since:"24"`
}

func (cmd ReportSlowStart) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Starting:
		return refuse("%s is %s, not starting", i.Name, i.Phase)
	case i.SlowStart == "":
		e := instanceEvent(EventInstanceSlow, i)
		e.Reason, e.Duration, e.Severity = cmd.Reason, ch.now.Sub(i.PhaseAt), SeverityWarning
		ch.event(e)
	}
	i.SlowStart, i.Misconfigured = cmd.Reason, cmd.Misconfigured
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.recordWriter(i.ID)
	return nil
}

// ReportKill records that an instance was killed instead of stopping cleanly.
type ReportKill struct {
	ID     string `json:"id"`
	Reason string `json:"reason"`
}

// Event returns the event that reports the kill.
func (cmd ReportKill) Event(c Cluster, i Instance) Event {
	e := instanceEvent(EventInstanceKilled, i)
	e.Reason = cmd.Reason
	e.Severity = SeverityWarning
	if c.HoldsData(i) {
		e.Severity = SeverityError
	}
	return e
}

func (cmd ReportKill) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case i.Phase != Draining && i.Phase != Failed:
		return refuse("%s is %s, not stopping", i.Name, i.Phase)
	case i.Killed:
		return nil
	}
	i.Killed = true
	ch.Instances = ch.Instances.Put(i.ID, i)
	ch.event(cmd.Event(ch.Cluster, i))
	return nil
}
