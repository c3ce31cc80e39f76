package state

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A service with Service.Idle sleeps on its own, and the services of a side project with Project.Idle
// sleep and wake together. A sleeping service retains its count but has no active instance. Jobs never
// sleep, and sidecars follow their owners.

const (
	// DefaultIdle is the default of x-autoscale.idle.
	DefaultIdle = 15 * time.Minute
	// MinIdle is the shortest idle time, which is the interval of the hosts' reports.
	MinIdle = time.Second
)

// Sleep describes the last time that a service fell asleep or woke.
type Sleep struct {
	Since time.Time `json:"since,omitzero"`
	// Why is a noun phrase, such as "15m without requests" or "a request".
	Why string `json:"why,omitempty"`
	// Project reports whether the service sleeps with its entire project.
	Project bool `json:"project,omitempty"`
	// Waking is set from a wake until an instance is ready.
	Waking bool `json:"waking,omitempty"`
	// Failed reports whether the service fell asleep without a working instance.
	Failed bool `json:"failed,omitempty"`
	// Needed is the time of the last attempt to wake the service, even if it was awake.
	Needed time.Time `json:"needed,omitzero"`
}

// MinInstances returns x-autoscale.min. Autoscale.Min is the minimum while the service is awake.
func (s Service) MinInstances() int {
	if s.Idle > 0 || s.Autoscale == nil {
		return 0
	}
	return s.Autoscale.Min
}

// MetricIn returns the other service in which the custom metric is read, or "".
func (s Service) MetricIn() string {
	if s.OwnMetric == nil {
		return ""
	}
	return s.OwnMetric.In
}

// MetricSource returns the one instance of MetricIn in which a service's metric is read.
func (c Cluster) MetricSource(s Service) (Instance, bool) {
	for i := range c.Replicas(s.MetricIn()) {
		if i.Phase == Ready && !c.OnLostHost(i) {
			return i, true
		}
	}
	return Instance{}, false
}

// MetricKey replaces the instance ID in reports of a metric that is read in another service.
func MetricKey(service string) string { return "metric " + service }

// sleeper returns the owner of a sidecar, and any other name unchanged.
func (c *Cluster) sleeper(service string) string {
	return cmp.Or(c.servicesIn(c.projectOf(service))[service].SidecarOf(), service)
}

// IdleTime returns the shortest time after which a service sleeps, alone or with its project.
// It returns 0 if the service never sleeps.
func (c Cluster) IdleTime(service string) time.Duration {
	s, _ := c.Service(c.sleeper(service))
	p, _ := c.Projects.Get(s.Project)
	if s.Idle > 0 && p.Idle > 0 {
		return min(s.Idle, p.Idle)
	}
	return max(s.Idle, p.Idle)
}

// MaySleep reports whether a service is configured to sleep, alone or with its project.
func (c Cluster) MaySleep(service string) bool { return c.IdleTime(service) > 0 }

// SleepOf returns the last change of a service or of a sidecar's owner, and whether it is asleep.
// A stopped service is neither asleep nor waking.
func (c Cluster) SleepOf(service string) (last Sleep, asleep bool) {
	if own, _ := c.Scales.Get(service); own.Stopped() {
		return Sleep{}, false
	}
	scale, _ := c.Scales.Get(c.sleeper(service))
	return scale.Sleep, scale.Asleep
}

// Asleep reports whether a service is asleep. Its instances may still be stopping.
func (c Cluster) Asleep(service string) bool {
	_, asleep := c.SleepOf(service)
	return asleep
}

// Waking reports whether a service has been woken and has had no ready instance since.
func (c Cluster) Waking(service string) bool {
	last, _ := c.SleepOf(service)
	return last.Waking
}

// HoldsRequests reports whether requests must wait for an instance if the site has none.
func (c Cluster) HoldsRequests(service string) bool {
	last, asleep := c.SleepOf(service)
	return asleep || last.Waking
}

// WakeFailed reports whether an instance has failed during a wake that is still in progress, or
// the service fell asleep while it was not working.
func (c Cluster) WakeFailed(service string) bool {
	last, _ := c.SleepOf(service)
	f, failed := c.Failures.Get(c.sleeper(service))
	failedWhileWaking := last.Waking && failed && !f.Last.Before(last.Since)
	return last.Failed || failedWhileWaking
}

// ProjectAsleep reports whether a side project sleeps as a whole.
func (c Cluster) ProjectAsleep(project string) bool {
	if project == "" {
		return false
	}
	for _, scale := range c.Scales.Prefix(Qualify(project, "")) {
		if scale.Sleep.Project {
			return true
		}
	}
	return false
}

// CheckIdle returns an error if the project has an idle time but could not sleep with a spec.
func (p Project) CheckIdle(spec Spec) error {
	if p.Idle == 0 {
		return nil
	}
	if p.Idle < MinIdle {
		return fmt.Errorf("--idle must be 0 or at least %s", MinIdle)
	}
	wakeable := false
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if s.HasStandby() {
			return fmt.Errorf("%s has a standby, so its project cannot sleep; remove the standby, or use --idle 0", name)
		}
		if spec.ContinuousOf(name) != nil {
			return fmt.Errorf("%s has continuous backup, so its project cannot sleep; turn that off, or use --idle 0", name)
		}
		wakeable = wakeable || s.IsPublic() || s.Scheduled()
	}
	if !wakeable {
		return errors.New("no service has x-ingress or x-schedule, so nothing could wake the project; use --idle 0")
	}
	return nil
}

// KeepsAwake names what prevents a service from sleeping on its own, or returns "".
func (c Cluster) KeepsAwake(service string) string {
	c = c.For(service)
	s := c.Spec.Services[service]
	if s.Idle == 0 {
		return "its configuration"
	}
	if scale, _ := c.Scales.Get(service); scale.Hold != nil {
		return "manual scaling"
	}
	for _, member := range append(c.Spec.Sidecars(service), s) {
		if what := c.operationOn(member); what != "" {
			return what
		}
	}
	return ""
}

// KeepsProjectAwake names what prevents the project of this view from sleeping, or returns "".
func (c Cluster) KeepsProjectAwake() string {
	if p, _ := c.Projects.Get(c.Scope()); p.Idle == 0 || p.CheckIdle(c.Spec) != nil {
		return "its configuration"
	}
	if c.Rollout.Revision != 0 {
		return releaseOf(c.Rollout.Revision)
	}
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Services)) {
		if what := c.operationOn(c.Spec.Services[name]); what != "" {
			return what
		}
	}
	return ""
}

func releaseOf(revision uint64) string { return fmt.Sprintf("the release of revision %d", revision) }

// operationOn names an operation in progress that needs a service of this view, or returns "".
func (c *Cluster) operationOn(s Service) string {
	scale, _ := c.Scales.Get(s.Name)
	run, _ := c.Jobs.Get(s.Name)
	switch {
	case c.Rollout.Of(s.Name):
		return releaseOf(c.Rollout.Revision)
	case c.Canary.Of(s.Name):
		return "a canary"
	case scale.Restarting():
		return "a restart by " + scale.Restart.By
	case s.Once() && run.State == "" && scale.Wanted() > 0:
		return "the job " + s.Name
	}
	for t := range c.Tasks.Values() {
		if t.Uses() == s.Name {
			return t.Kind.Of(s.Name)
		}
	}
	for i := range c.Replicas(s.Name) {
		if i.IsAdopted() {
			return "the adopted container " + i.Name
		}
	}
	return ""
}

// Uses returns the service that must be awake for a task, or "" if the task works only on backups.
func (t Task) Uses() string {
	if t.Kind == TaskPrune || t.Kind == TaskRestoreTest || isRestoreCheck(t.To) || strings.HasPrefix(t.To, "file:") {
		return ""
	}
	if into, ok := strings.CutPrefix(t.To, "service:"); ok {
		return into
	}
	return t.Service
}

// Of describes a task of this kind, as in "a backup of db".
func (k TaskKind) Of(service string) string {
	if k == TaskRecover {
		return "a recovery of " + service
	}
	return fmt.Sprintf("a %s of %s", k, service)
}

// InFlightLimit returns x-autoscale.in_flight.per_instance, or 0 if that is not set.
func (s Service) InFlightLimit() int {
	if s.Autoscale == nil {
		return 0
	}
	return int(math.Ceil(s.Autoscale.Bands[autoscale.InFlight].Above))
}

// ScalesForHeld reports whether a WakeService with this number of held requests would raise a
// service's desired count.
func (c Cluster) ScalesForHeld(service string, held int) bool {
	return c.countForHeld(service, held) > 0
}

// countForHeld returns the higher count that held requests call for, or 0. The autoscaler cannot see
// these requests, because they have not reached an instance.
func (c *Cluster) countForHeld(service string, held int) int {
	s, _ := c.Service(service)
	scale, _ := c.Scales.Get(service)
	limit := s.InFlightLimit()
	if limit == 0 || scale.Hold != nil || !c.HoldsRequests(service) || !c.Supports(stateformat.Maintenance) {
		return 0
	}
	count := min((held+limit-1)/limit, s.Autoscale.Max)
	// Any entry of the schedule may be active. The autoscaler can add the rest.
	for _, entry := range s.Autoscale.Schedule {
		if entry.Max > 0 {
			count = min(count, entry.Max)
		}
	}
	if count <= scale.Desired {
		return 0
	}
	return count
}

// scaleForHeld raises the desired count of a waking service to what its held requests call for.
func (ch *change) scaleForHeld(service string, held int) {
	count := ch.countForHeld(service, held)
	if count == 0 {
		return
	}
	scale, _ := ch.Scales.Get(service)
	ch.event(Event{Kind: EventScaledOut, Service: service, Was: scale.Desired, Count: count, Reason: fmt.Sprintf("%d requests wait for it to wake", held)})
	scale.Desired = count
	scale.Decision = autoscale.Decision{}
	scale.LastOut = ch.now
	ch.Scales = ch.Scales.Put(service, scale)
}
