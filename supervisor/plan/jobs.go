package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// runJob places a job: a single instance, once per release, and never alongside
// an earlier run.
func (r *round) runJob(s state.Service) {
	if s.Job == nil {
		return
	}
	if why := stopped(r.Cluster, s.Name); why != "" {
		for i := range r.Cluster.InRole(s.Name, state.RoleJob) {
			if i.Active() {
				r.do(state.Drain{ID: i.ID, Why: why}, "stopped")
			}
		}
		return
	}
	if run, _ := r.Cluster.Jobs.Get(s.Name); s.Worker() && run.State != "" && !r.Cluster.Completed(s.Name) {
		r.do(state.ResumeWorker{Service: s.Name}, "the worker must keep running")
	}
	r.enforceTimeout(s)
	r.scheduleJob(s)
	run, _ := r.Cluster.Jobs.Get(s.Name)
	r.clearJob(s, run)
	if !s.Once() {
		return
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if run.State != "" || scale.Desired == 0 {
		return
	}
	for i := range r.Cluster.InRole(s.Name, state.RoleJob) {
		if h, _ := r.Cluster.Hosts.Get(i.Host); i.Active() {
			return
		} else if !h.IsLost() {
			r.Pending[s.Name] = "waiting for " + i.Name + " to be removed"
			return
		}
	}
	if why := r.jobNotYet(s); why != "" {
		r.Pending[s.Name] = why
		return
	}
	r.place(s)
}

// enforceTimeout fails a run that has exceeded x-schedule.timeout. Its host then stops
// the container with the usual grace period.
func (r *round) enforceTimeout(s state.Service) {
	if s.Job.Timeout <= 0 {
		return
	}
	for i := range r.Cluster.InRole(s.Name, state.RoleJob) {
		if i.Phase != state.Starting && i.Phase != state.Ready {
			continue
		}
		if until := i.PhaseAt.Add(s.Job.Timeout); r.Now.Before(until) {
			r.wake(until)
			continue
		}
		r.do(state.Fail{ID: i.ID, Reason: fmt.Sprintf("timed out after %s (x-schedule.timeout)", s.Job.Timeout)}, "timeout")
	}
}

// scheduleJob marks a job as due at its scheduled times. Missed runs are caught
// up with a single run, including those missed while a long run was in
// progress.
func (r *round) scheduleJob(s state.Service) {
	if !s.Scheduled() {
		return
	}
	j := s.Job
	run, _ := r.Cluster.Jobs.Get(s.Name)
	if run.Schedule != j.Schedule || run.Timezone != j.Timezone || skipsRun(j.Schedule, j.Timezone, run.Next, r.Now) {
		r.do(state.ScheduleJob{Service: s.Name, Schedule: j.Schedule, Timezone: j.Timezone, Next: next(j.Schedule, j.Timezone, r.Now)}, "schedule")
		return
	}
	at, then, isDue := due(j.Schedule, j.Timezone, run.Next, r.Now)
	if !isDue {
		if run.Next.After(r.Now) {
			r.wake(run.Next)
		}
		return
	}
	if run.State == "" {
		r.pend(s.Name, "the next run is due and is waiting for the previous run to finish")
		return
	}
	r.do(state.RunJob{Service: s.Name, By: "schedule", Again: true, At: at, Next: then}, "due")
}

// clearJob removes the containers of earlier runs once a job is due again, and
// runs of an earlier release. The last run is kept for its log.
func (r *round) clearJob(s state.Service, run state.JobRun) {
	for i := range r.Cluster.Of(s.Name) {
		outdated := !s.Scheduled() && (i.Revision != s.Hash || i.PlacedAt.Before(run.Due))
		h, _ := r.Cluster.Hosts.Get(i.Host)
		switch {
		case i.Phase == state.Done && (run.State == "" || s.Worker() && !r.Cluster.Completed(s.Name) || h.Draining):
			r.do(state.Drain{ID: i.ID, Why: "it belongs to a finished run"}, "an earlier run")
		case r.mustFinishRunning(i):
		case i.Active() && i.Role == state.RoleJob && outdated:
			r.do(state.Drain{ID: i.ID, Why: "it belongs to an earlier release"}, "an earlier run")
		case i.Active() && i.Role != state.RoleJob && s.Once():
			r.do(state.Drain{ID: i.ID, Why: "the service has become a job"}, "an earlier run")
		}
	}
}

// mustFinishRunning reports whether a job's instance is running and must be allowed to
// finish: an automatic rollback never interrupts a migration.
func (r *round) mustFinishRunning(i state.Instance) bool {
	return i.Role == state.RoleJob && (i.Phase == state.Starting || i.Phase == state.Ready) && r.Cluster.RolledBackAutomatically()
}

// jobNotYet returns the reason no instance of a job may be placed now, or "" if
// one may.
func (r *round) jobNotYet(s state.Service) string {
	if f, failing := r.Cluster.Failures.Get(s.Name); failing && r.Now.Before(f.Retry) {
		r.wake(f.Retry)
		return fmt.Sprintf("failure %d in a row, next attempt at %s: %s", f.Count, f.Retry.UTC().Format(time.RFC3339), f.Reason)
	}
	if why := whySwapped(r.Cluster, s.Name); why != "" {
		return why
	}
	for _, check := range []func(state.Service) string{r.undecided, r.jobOfCompose, r.jobBeforeReplaced} {
		if why := check(s); why != "" {
			return why
		}
	}
	if why := waitsFor(r.Cluster, s); why != "" {
		return why
	}
	if why := r.awaitsDependencies(s); why != "" {
		return why
	}
	return r.waitForBackups(s)
}

// jobOfCompose returns the reason a job waits for a dependent service whose
// containers docker compose created after running the job itself, or "" if
// there is none. The job waits until an operator has decided about those
// containers, and then until they are replaced or a later release arrives.
func (r *round) jobOfCompose(s state.Service) string {
	run, _ := r.Cluster.Jobs.Get(s.Name)
	for _, name := range dependents(r.Cluster.Spec, s.Name) {
		switch t, _ := r.Cluster.Takeovers.Get(name); t.State {
		case state.TakeoverWaiting, state.TakeoverReturned:
			if why := r.undecided(r.Cluster.Spec.Services[name]); why != "" {
				return "waiting along with " + name + ": " + why
			}
		case state.TakeoverAdopted:
			if !run.Due.After(t.Since) {
				return "runs before the adopted containers of " + name + " are replaced (supervisord adopt finish)"
			}
		}
	}
	return ""
}

// dependents returns the services that wait for a job to complete, directly or
// through other jobs.
func dependents(spec state.Spec, job string) []string {
	found := []string{job}
	for n := 0; n < len(found); n++ {
		for _, name := range sortedNames(spec.Services) {
			waits := slices.ContainsFunc(spec.Services[name].DependsOn, func(d state.Dependency) bool { return d.Completed && d.Service == found[n] })
			if waits && !slices.Contains(found, name) {
				found = append(found, name)
			}
		}
	}
	return found[1:]
}

// jobBeforeReplaced returns a reason to wait if one of a job's dependencies is
// about to be stopped for replacement, and "" otherwise.
func (r *round) jobBeforeReplaced(s state.Service) string {
	for _, d := range s.DependsOn {
		other := r.Cluster.Spec.Services[d.Service]
		if !other.Stateful && !other.Update.StopFirst || r.rolloutPaused(other) {
			continue
		}
		for i := range r.Cluster.Replicas(other.Name) {
			if why := r.unwanted(other, i); i.Active() && why != "" {
				return "waiting for " + i.Name + " to be replaced: " + why
			}
		}
	}
	return ""
}

// waitsForJobs describes the job that must complete before a service's current
// definition may run, or returns "" if there is none. A service that already
// has an instance of that definition does not wait again.
func waitsForJobs(c state.Cluster, s state.Service) string {
	for i := range c.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash {
			return ""
		}
	}
	return openJobOf(c, s)
}

// openJobOf describes an incomplete job that a service depends on, or returns
// "" if there is none.
func openJobOf(c state.Cluster, s state.Service) string {
	for _, d := range s.DependsOn {
		if d.Completed && !c.Completed(d.Service) {
			return openJob(c, d.Service)
		}
	}
	return ""
}

func openJob(c state.Cluster, name string) string {
	if why := stopped(c, name); why != "" {
		return "waiting for " + name + ", which has not completed: " + why
	}
	if run, _ := c.Jobs.Get(name); run.State == state.JobFailed {
		return fmt.Sprintf("waiting for %s, which has failed: %s", name, run.Why)
	}
	return fmt.Sprintf("waiting for %s, which has not completed", name)
}
