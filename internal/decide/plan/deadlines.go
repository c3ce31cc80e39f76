package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// progressDeadline is how long an update may go without advancing, in addition to the
	// timeouts of its services.
	progressDeadline = 10 * time.Minute
	// workDeadline applies instead while the update waits for a job, a backup or a restore. Those
	// show no progress until they finish, and are never interrupted.
	workDeadline = time.Hour
)

// enforceDeadlines pauses a release, and fails a restart, that has stopped advancing.
func (r *round) enforceDeadlines() {
	ro := r.Cluster.Rollout
	if ro.Active() && !ro.Stalled {
		if why := cmp.Or(misconfiguration(r.Cluster), r.overdue(ro.Services, later(ro.Began, ro.Resumed))); why != "" {
			r.do(state.StallRollout{Revision: ro.Revision, Why: why + "; the release continues when that changes"}, "deadline")
		}
	}
	for scale := range owned(r.Cluster, r.Cluster.Scales) {
		if !scale.Restarting() || ro.Of(scale.Service) {
			continue
		}
		if why := r.overdue([]string{scale.Service}, scale.Restart.Began); why != "" {
			r.do(state.FailRestart{Service: scale.Service, Why: why}, "deadline")
		}
	}
}

// misconfiguration describes an instance of the release that more time is unlikely to help, or returns "".
func misconfiguration(c state.Cluster) string {
	for _, name := range c.Rollout.Services {
		if isMisconfigured(c, name) {
			return slowStartOf(c, name)
		}
	}
	return ""
}

// overdue returns what an update of services is waiting for, or "" if it has time left.
func (r *round) overdue(services []string, began time.Time) string {
	last := began
	timeouts := time.Duration(0)
	queued := false
	for _, name := range services {
		s := r.Cluster.Spec.Services[name]
		if t, _ := r.Cluster.Adoptions.Get(name); t.State != "" && adoptionUndecided(r.Cluster, s) != "" {
			// An operator's decision has no deadline, and is a problem of its own.
			return ""
		}
		p, _ := r.Cluster.Progress.Get(name)
		last = later(last, p.Since)
		if !p.Stage.Before(state.StageMonitoring) {
			// A new leader repeats the monitor period.
			last = later(last, r.Observation.began)
		}
		queued = queued || r.isQueued(s)
		inHooks := state.PostStartTimeout(s) + state.PreStopTimeout(s)
		timeouts = max(timeouts, s.StartTimeout()+s.Update.Delay+s.Update.Monitor+s.RequestDrain()+s.GracePeriod()+inHooks)
	}
	limit := progressDeadline + timeouts
	tasks := slices.Collect(owned(r.Cluster, r.Cluster.Tasks))
	working := slices.ContainsFunc(runningJobs(r.Cluster), func(i state.Instance) bool { return !r.Cluster.OnLostHost(i) })
	awaitsTasks := len(r.Cluster.Rollout.Backups)+len(r.Cluster.Rollout.Restores) > 0 && len(tasks) > 0
	if working || queued || awaitsTasks {
		limit = max(limit, workDeadline)
	}
	if r.Now.Before(last.Add(limit)) {
		r.wake(last.Add(limit))
		return ""
	}
	return fmt.Sprintf("no progress for %s: %s", limit.Round(time.Second), r.obstacle(services))
}

// obstacle describes what holds up an update of services. A service that is being replaced
// is a more direct cause than one that waits for it.
func (r *round) obstacle(services []string) string {
	for _, name := range r.Cluster.Rollout.Backups {
		if why := r.Pending[name]; why != "" && r.waits[name] != why {
			return name + ": " + why + " (to skip it, run supervisord deploy --resume --no-backup)"
		}
	}
	if pending := r.Cluster.Rollout.Restores; len(pending) > 0 {
		return pending[0].Service + ": " + r.Pending[pending[0].Service]
	}
	cause := ""
	latest := state.Stage("")
	for _, name := range services {
		stage := r.stages[name]
		if !latest.Before(stage) || (stage == state.StageVerdict && r.converged(r.Cluster.Spec.Services[name])) {
			continue
		}
		unobserved := r.Observation.obstacle(r.Cluster, name)
		cause = name + ": " + cmp.Or(r.Pending[name], r.doubts[name], unobserved, whyUnfinished(r.Cluster, name))
		latest = stage
	}
	return cmp.Or(cause, awaitsPages(r.Cluster), "waiting for every host's nginx to apply the release")
}

// whyUnfinished describes the first instance that keeps a service from converging.
func whyUnfinished(c state.Cluster, service string) string {
	for i := range c.Of(service) {
		h, _ := c.Hosts.Get(i.Host)
		switch {
		case i.Role == state.RoleJob && i.Active():
			return fmt.Sprintf("%s is still running on %s%s", i.Name, i.Host, abortHint(c, i))
		case i.Role != state.RoleServing || i.Phase == state.Done:
		case h.IsLost() && i.Active():
			return fmt.Sprintf("%s is on %s, which is lost", i.Name, i.Host)
		case i.Phase != state.Ready && !h.IsLost():
			return fmt.Sprintf("%s on %s is still %s", i.Name, i.Host, i.Phase)
		case i.Unhealthy != "":
			return fmt.Sprintf("%s is unhealthy: %s", i.Name, i.Unhealthy)
		case i.Active() && i.Address != "" && !i.RoutedIn(c):
			return "not every host's nginx sends requests to " + i.Name
		}
	}
	if run, _ := c.Jobs.Get(service); run.State == state.JobFailed {
		return "the job has failed: " + run.Why
	}
	if f, failing := c.Failures.Get(service); failing {
		return "its instances keep failing: " + f.Reason
	}
	return "its instances have not been replaced"
}
