package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// Queue describes the work of a service in View.Queues.
type Queue struct {
	// Length is the latest value of the metric.
	Length float64
	// UnknownSince is the time since which the metric has had no value, or zero if it has a value.
	UnknownSince time.Time
	// IdleSince is the time since which the metric has been 0 and the instances' CPU idle, without
	// a gap in the reports. It is zero if that is not the case now.
	IdleSince time.Time
}

const (
	// metricPatience is how long a sleeping service's metric may be unknown. A new leader, or a
	// daemon that has restarted, needs a moment for the first reading.
	metricPatience = 10 * time.Second
	// parkPatience is how long a wake waits for an instance that is about to be parked.
	parkPatience = 3 * time.Second
	// workerPause is how long the CPU of a worker without a metric must be idle before its project sleeps.
	// It is short, because health checks and housekeeping would interrupt an entire idle time.
	workerPause = 3 * time.Second
)

// sleep wakes the services of a project that have work, and puts idle ones to sleep. Requests wake
// a site through its host, and operations wake their services as part of their commands.
func (r *round) sleep() {
	p, _ := r.Cluster.Projects.Get(r.Cluster.Scope())
	names := sortedNames(r.Cluster.Spec.Services)
	needed := false
	for _, name := range names {
		s := r.Cluster.Spec.Services[name]
		if s.Idle == 0 && p.Idle == 0 {
			continue
		}
		why, asleep := r.needFor(s), r.Cluster.Asleep(name)
		needed = needed || why != ""
		switch {
		case asleep && why != "":
			r.do(state.WakeService{Service: name, Why: why}, why)
		case !asleep && why == "" && s.Idle > 0:
			r.sleepAlone(s)
		}
	}
	if p.Idle > 0 && len(names) > 0 && !needed && !r.Cluster.ProjectAsleep(p.Name) {
		r.sleepProject(p, names)
	}
}

// needFor names the work for which a service must be awake now, or returns "".
func (r *round) needFor(s state.Service) string {
	if stopped(r.Cluster, s.Name) != "" {
		return ""
	}
	if line, armed := r.Cluster.BackupLines.Get(s.Name); armed && s.Backup != nil {
		isDue := !line.Next.IsZero() && !r.Now.Before(line.Next)
		if isDue || line.Backup.Count > 0 && !r.Now.Before(line.Backup.Retry) {
			return state.TaskBackup.Of(s.Name)
		}
	}
	// A sleeping project has no readable metric, and --idle overrides the bounds of its services.
	if last, asleep := r.Cluster.SleepOf(s.Name); !asleep || last.Project {
		return ""
	}
	q := r.Queues[s.Name]
	switch {
	case scheduledAwake(r.Now, s):
		return "its schedule"
	case q.Length > 0:
		return fmt.Sprintf("a metric value of %g", q.Length)
	case !q.UnknownSince.IsZero() && r.elapsed(q.UnknownSince, metricPatience):
		return "an unreadable metric"
	}
	return ""
}

func scheduledAwake(now time.Time, s state.Service) bool {
	return s.Autoscale != nil && activeBounds(s.Autoscale.Schedule, now).Min > 0
}

// elapsed reports whether a period has ended, and otherwise schedules a round for its end.
func (r *round) elapsed(since time.Time, period time.Duration) bool {
	if until := since.Add(period); r.Now.Before(until) {
		r.wake(until)
		return false
	}
	return true
}

// sleepAlone puts a service with min: 0 to sleep if its last instance is idle. A service that does
// not work stays awake, so that its problem stays visible.
func (r *round) sleepAlone(s state.Service) {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if scale.Wanted() != 1 || r.Cluster.Working(s.Name) != 1 || scheduledAwake(r.Now, s) {
		return
	}
	if since, idle := r.idleSince(s); idle && r.elapsed(since, s.Idle) {
		r.do(state.SleepService{Service: s.Name, Why: idleFor(s.Idle, s.Ingress != nil)}, "idle")
	}
}

// sleepProject puts a project to sleep if all its services are idle. They need not work: projects
// that have started only in part would otherwise keep the memory that each of them is waiting for.
func (r *round) sleepProject(p state.Project, names []string) {
	release, _ := r.Cluster.Releases.Get(state.ReleaseKey(r.Cluster.Spec.Revision))
	latest := later(release.At, release.Ended)
	for _, name := range names {
		since, idle := r.idleSince(r.Cluster.Spec.Services[name])
		if !idle || r.runsJob(name) {
			return
		}
		latest = later(latest, since)
	}
	if r.elapsed(latest, p.Idle) && r.elapsed(dataReplaced(r.Cluster), p.Idle) {
		r.do(state.SleepService{Service: names[0], Project: true, Why: idleFor(p.Idle, true)}, "idle")
	}
}

// runsJob reports whether a worker without a metric may be in the middle of a job.
func (r *round) runsJob(service string) bool {
	q, watched := r.Queues[service]
	if !watched || r.Cluster.Spec.Services[service].MetricIn() != "" {
		return false
	}
	return q.IdleSince.IsZero() || !r.elapsed(q.IdleSince, workerPause)
}

// dataReplaced returns when the project's last restore, move or recovery ended. The services that
// such a task has stopped must start again, which shows that the data works.
func dataReplaced(c state.Cluster) (last time.Time) {
	for t := range c.TaskResults.Values() {
		if t.Kind != state.TaskBackup && t.Uses() != "" && c.Owns(t.Uses()) {
			last = later(last, t.Ended)
		}
	}
	return last
}

// idleSince returns the time since which a service is known to have had nothing to do.
func (r *round) idleSince(s state.Service) (since time.Time, idle bool) {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if scale.Asleep {
		return scale.Sleep.Since.Add(-s.Idle), true
	}
	since = scale.Sleep.Needed
	if scale.Wanted() == 0 {
		return since, true
	}
	_, failing := state.Failing(r.Cluster, s.Name, r.Now)
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Phase == state.Assigned || i.Phase == state.Starting {
			return since, false
		}
		if i.Phase == state.Ready && !failing {
			since = later(since, i.PhaseAt)
		}
	}
	if s.Ingress != nil {
		quiet, known := r.QuietSince[s.Name]
		if !known {
			return since, false
		}
		since = later(since, quiet)
	}
	if s.MetricIn() != "" && r.count(s).active > 0 {
		q := r.Queues[s.Name]
		return later(since, q.IdleSince), !q.IdleSince.IsZero()
	}
	return since, true
}

// idleFor returns the reason for falling asleep, such as "15m without requests".
func idleFor(idle time.Duration, site bool) string {
	text := strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(idle.String())
	if site {
		return text + " without requests"
	}
	return text + " without work"
}

// notWanted returns why a stopped or sleeping service has no instances, and "" for other services.
func notWanted(c state.Cluster, service string) string {
	if c.Asleep(service) {
		return service + " is asleep"
	}
	return stopped(c, service)
}

// sleepsAlone reports whether a service is asleep while its project is awake. Only then are its
// instances parked: a project sleeps to free its memory, and its databases restart.
func sleepsAlone(c state.Cluster, service string) bool {
	last, asleep := c.SleepOf(service)
	return asleep && !last.Project
}

// resting stops the instances of a sleeping service, in reverse dependency order. It reports whether
// no instance may be placed now.
func (r *round) resting(s state.Service, scale state.Scale) bool {
	if scale.Asleep && r.count(s).active > 0 && !r.awaitsSleepOrder(s, scale.Sleep) {
		r.shrink(s, 0)
	}
	if !scale.Sleep.Waking || parkedOf(r.Cluster, s) > 0 {
		return scale.Asleep
	}
	// Resuming the instance that is still draining is faster than starting another.
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Parking && i.Phase == state.Draining && !r.elapsed(i.PhaseAt, parkPatience) {
			return true
		}
	}
	return false
}

// awaitsWake returns why a job waits for its project to wake, or "". A job may use services that it
// does not list in depends_on, because those are always up in a project that does not sleep.
func (r *round) awaitsWake(state.Service) string {
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		s := r.Cluster.Spec.Services[name]
		scale, _ := r.Cluster.Scales.Get(name)
		if !scale.Sleep.Waking || s.Idle > 0 || r.Cluster.Updating(name) || needsOpenJob(r.Cluster, name) {
			continue
		}
		if !r.elapsed(scale.Sleep.Since, s.StartTimeout()) {
			return "waiting for " + name + " to wake"
		}
	}
	return ""
}

// needsOpenJob reports whether a service depends, directly or not, on a job that has yet to complete.
func needsOpenJob(c state.Cluster, service string) bool {
	return slices.ContainsFunc(dependencies(c.Spec, service), func(name string) bool {
		return c.Spec.Services[name].Once() && !c.Completed(name)
	})
}
