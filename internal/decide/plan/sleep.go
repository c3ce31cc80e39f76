package plan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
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

// sleeper decides which services of a project sleep and wake.
type sleeper struct {
	*draft
	// active returns the number of a service's active instances.
	active func(state.Service) int
}

func (r *round) sleep() {
	sleeper{r.draft, func(s state.Service) int { return r.count(s).active }}.run()
}

// run wakes the services of a project that have work, and puts idle ones to sleep. Requests wake
// a site through its host, and operations wake their services as part of their commands.
func (sl sleeper) run() {
	p, _ := sl.Cluster.Projects.Get(sl.Cluster.Scope())
	names := sortedNames(sl.Cluster.Spec.Services)
	needed := false
	for _, name := range names {
		s := sl.Cluster.Spec.Services[name]
		if s.Idle == 0 && p.Idle == 0 {
			continue
		}
		why := sl.needFor(s)
		asleep := sl.Cluster.Asleep(name)
		needed = needed || why != ""
		switch {
		case asleep && why != "":
			sl.do(state.WakeService{Service: name, Why: why}, why)
		case !asleep && why == "" && s.Idle > 0:
			sl.sleepAlone(s)
		}
	}
	if p.Idle > 0 && len(names) > 0 && !needed && !sl.Cluster.ProjectAsleep(p.Name) {
		sl.sleepProject(p, names)
	}
}

// needFor names the work for which a service must be awake now, or returns "".
func (sl sleeper) needFor(s state.Service) string {
	if stopped(sl.Cluster, s.Name) != "" {
		return ""
	}
	if line, armed := sl.Cluster.BackupLines.Get(s.Name); armed && s.Backup != nil {
		isDue := !line.Next.IsZero() && !sl.Now.Before(line.Next)
		if isDue || (line.Backup.Count > 0 && !sl.Now.Before(line.Backup.Retry)) {
			return state.TaskBackup.Of(s.Name)
		}
	}
	// A sleeping project has no readable metric, and --idle overrides the bounds of its services.
	if last, asleep := sl.Cluster.SleepOf(s.Name); !asleep || last.Project {
		return ""
	}
	q := sl.Queues[s.Name]
	switch {
	case scheduledAwake(sl.Now, s):
		return "its schedule"
	case q.Length > 0:
		return fmt.Sprintf("a metric value of %g", q.Length)
	case !q.UnknownSince.IsZero() && sl.elapsed(q.UnknownSince, metricPatience):
		return "an unreadable metric"
	}
	return ""
}

func scheduledAwake(now time.Time, s state.Service) bool {
	return s.Autoscale != nil && activeBounds(s.Autoscale.Schedule, now).Min > 0
}

// sleepAlone puts a service with min: 0 to sleep if its last instance is idle. A service that does
// not work stays awake, so that its problem stays visible.
func (sl sleeper) sleepAlone(s state.Service) {
	scale, _ := sl.Cluster.Scales.Get(s.Name)
	if scale.Wanted() != 1 || sl.Cluster.Working(s.Name) != 1 || scheduledAwake(sl.Now, s) {
		return
	}
	if since, idle := sl.idleSince(s); idle && sl.elapsed(since, s.Idle) {
		sl.do(state.SleepService{Service: s.Name, Why: idleFor(s.Idle, s.Ingress != nil)}, "idle")
	}
}

// sleepProject puts a project to sleep if all its services are idle. They need not work: projects
// that have started only in part would otherwise keep the memory that each of them is waiting for.
func (sl sleeper) sleepProject(p state.Project, names []string) {
	release, _ := sl.Cluster.Releases.Get(state.ReleaseKey(sl.Cluster.Spec.Revision))
	latest := later(release.At, release.Ended)
	for _, name := range names {
		since, idle := sl.idleSince(sl.Cluster.Spec.Services[name])
		if !idle || sl.runsJob(name) {
			return
		}
		latest = later(latest, since)
	}
	if sl.elapsed(latest, p.Idle) && sl.elapsed(dataReplaced(sl.Cluster), p.Idle) {
		sl.do(state.SleepService{Service: names[0], Project: true, Why: idleFor(p.Idle, true)}, "idle")
	}
}

// runsJob reports whether a worker without a metric may be in the middle of a job.
func (sl sleeper) runsJob(service string) bool {
	q, watched := sl.Queues[service]
	if !watched || sl.Cluster.Spec.Services[service].MetricIn() != "" {
		return false
	}
	return q.IdleSince.IsZero() || !sl.elapsed(q.IdleSince, workerPause)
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
func (sl sleeper) idleSince(s state.Service) (since time.Time, idle bool) {
	scale, _ := sl.Cluster.Scales.Get(s.Name)
	if scale.Asleep {
		return scale.Sleep.Since.Add(-s.Idle), true
	}
	since = scale.Sleep.Needed
	if scale.Wanted() == 0 {
		return since, true
	}
	_, failing := state.Failing(sl.Cluster, s.Name, sl.Now)
	for i := range sl.Cluster.Replicas(s.Name) {
		if i.Phase == state.Assigned || i.Phase == state.Starting || sl.Work[i.ID].Jobs > 0 {
			return since, false
		}
		if i.Phase == state.Ready && !failing {
			since = later(since, i.PhaseAt)
		}
	}
	if s.WakesByRequest() {
		quiet, known := sl.QuietSince[s.Name]
		if !known {
			return since, false
		}
		since = later(since, quiet)
	}
	if s.MetricIn() != "" && sl.active(s) > 0 {
		q := sl.Queues[s.Name]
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

// isDormant reports whether a project sleeps without instances, backups and scheduled jobs.
func isDormant(c *state.Cluster, project string) bool {
	if !c.ProjectAsleep(project) {
		return false
	}
	for _, i := range c.Instances.Prefix(state.Qualify(project, "")) {
		if i.Phase != state.Done {
			return false
		}
	}
	p, _ := c.Projects.Get(project)
	for _, s := range p.Spec.Services {
		if s.Backup != nil || s.Scheduled() {
			return false
		}
	}
	return true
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

// A compose file often omits depends_on or its condition, because its databases are always up. A
// project that sleeps needs a stricter order, or its first and last requests would fail.

// storesData reports whether other services may store their data in a service.
func storesData(s state.Service) bool {
	known := s.Database != nil || isDataStore(cmp.Or(s.Container.Named, s.Container.Image))
	likelyStore := s.Stateful && !s.IsPublic()
	return !s.Once() && (known || likelyStore)
}

// assumedDependencies returns the data stores that a service may use without depends_on. To avoid
// cycles, it returns none for a data store, for its sidecars, and for the services that they depend on.
func assumedDependencies(spec state.Spec, service string) (stores []string) {
	for _, name := range sortedNames(spec.Services) {
		s := spec.Services[name]
		if s.SidecarOf() != "" || !storesData(s) {
			continue
		}
		for _, member := range append(spec.Sidecars(name), s) {
			if member.Name == service || slices.Contains(dependencies(spec, member.Name), service) {
				return nil
			}
		}
		stores = append(stores, name)
	}
	return stores
}

// awaitsWakeOrder returns why a waking service waits for another to be ready, or "". The service
// may work without the other, so half of the time for which requests are held is left for its start.
func (r *round) awaitsWakeOrder(s state.Service) string {
	c := r.Cluster
	own, _ := c.Scales.Get(s.Name)
	if !own.Sleep.Waking {
		return ""
	}
	for _, name := range append(dependencies(c.Spec, s.Name), assumedDependencies(c.Spec, s.Name)...) {
		other, _ := c.Scales.Get(name)
		home, _ := c.Hosts.Get(c.HomeOf(c.Spec.Services[name]))
		coming := other.Sleep.Waking && !c.WakeFailed(name) && !home.IsLost()
		if coming && !r.elapsed(own.Sleep.Since, s.StartTimeout()/2) {
			return "waiting for " + name + " to wake"
		}
	}
	return ""
}

// awaitsSleepOrder reports whether a sleeping service must keep running until its clients have stopped.
func (r *round) awaitsSleepOrder(s state.Service, last state.Sleep) bool {
	c := r.Cluster
	if last.Project && storesData(s) {
		for i := range owned(c, c.Instances) {
			running := (i.Active() || i.Phase == state.Draining) && !c.OnLostHost(i)
			if running && slices.Contains(assumedDependencies(c.Spec, i.Service), s.Name) {
				return !r.elapsed(last.Since, maxStopOrderWait)
			}
		}
	}
	return r.awaitsDependents(s.Name, last.Since)
}
