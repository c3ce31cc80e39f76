package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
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
	enforceTimeout(r.draft, s)
	scheduleJob(r.draft, s)
	run, _ := r.Cluster.Jobs.Get(s.Name)
	clearJob(r.draft, s, run)
	if !s.Once() {
		return
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if run.State != "" || scale.Desired == 0 {
		return
	}
	for i := range r.Cluster.InRole(s.Name, state.RoleJob) {
		switch {
		case i.Active() && !s.Scheduled() && earlierRun(r.Cluster, i):
			r.Pending[s.Name] = waitingForEarlierRun(i) + abortHint(r.Cluster, i)
			return
		case i.Active() && !s.Scheduled() && r.Cluster.OnLostHost(i):
			r.Pending[s.Name] = i.Name + " may still be running" + abortHint(r.Cluster, i)
			return
		case i.Active():
			return
		case !r.Cluster.OnLostHost(i):
			r.Pending[s.Name] = "waiting for " + i.Name + " to be removed"
			return
		}
	}
	// An operator's run is not held, so that it can repair what made the release fail.
	if requested := !s.Scheduled() && run.Due.After(r.Cluster.Rollout.Began); r.held(s) && !requested {
		old, ok := r.whileHeld(s)
		if !s.Scheduled() || !ok {
			r.Pending[s.Name] = cmp.Or(adoptionUndecided(r.Cluster, s), r.waits[s.Name], releasePaused)
			return
		}
		s = old
	}
	if why := r.jobNotYet(s); why != "" {
		r.Pending[s.Name] = why
		return
	}
	r.place(s)
}

// runningJobs returns the active runs of jobs that run with releases, such as migrations. The
// job may since have been changed or removed, and its host may be lost.
func runningJobs(c state.Cluster) (all []state.Instance) {
	for i := range owned(c, c.Instances) {
		if i.Role == state.RoleJob && i.Active() && !definitionOf(c, i).Scheduled() {
			all = append(all, i)
		}
	}
	return all
}

// Migrating reports whether a job that runs with releases is running in the project of the view.
// A backup would block it.
func Migrating(c state.Cluster) bool { return len(runningJobs(c)) > 0 }

// earlierRun reports whether a run of a job started before the open release.
func earlierRun(c state.Cluster, i state.Instance) bool {
	return i.PlacedAt.Before(c.Rollout.Began) || i.Revision != c.Spec.Services[i.Service].Hash
}

func waitingForEarlierRun(i state.Instance) string {
	return "waiting for " + i.Name + " to finish, which started before this release"
}

// enforceTimeout fails a run that has exceeded x-schedule.timeout. Its host then stops
// the container with the usual grace period.
func enforceTimeout(d *draft, s state.Service) {
	if s.Job.Timeout <= 0 {
		return
	}
	for i := range d.Cluster.InRole(s.Name, state.RoleJob) {
		if i.Phase != state.Starting && i.Phase != state.Ready {
			continue
		}
		if until := i.PhaseAt.Add(s.Job.Timeout); d.Now.Before(until) {
			d.wake(until)
			continue
		}
		d.do(state.Fail{ID: i.ID, Reason: fmt.Sprintf("timed out after %s (x-schedule.timeout)", s.Job.Timeout)}, "timeout")
	}
}

// scheduleJob marks a job as due at its scheduled times. Missed runs are caught
// up with a single run, including those missed while a long run was in
// progress.
func scheduleJob(d *draft, s state.Service) {
	if !s.Scheduled() {
		return
	}
	j := s.Job
	run, _ := d.Cluster.Jobs.Get(s.Name)
	if run.Schedule != j.Schedule || run.Timezone != j.Timezone || skipsRun(j.Schedule, j.Timezone, run.Next, d.Now) {
		at := next(j.Schedule, j.Timezone, d.Now)
		d.do(state.ScheduleJob{Service: s.Name, Schedule: j.Schedule, Timezone: j.Timezone, Next: at}, "schedule")
		return
	}
	switch {
	case run.Next.IsZero():
	case run.Next.After(d.Now):
		d.wake(run.Next)
	case run.State == "":
		d.pend(s.Name, "the next run is due and is waiting for the previous run to finish")
	default:
		if at, then, isDue := due(j.Schedule, j.Timezone, run.Next, d.Now); isDue {
			d.do(state.RunJob{Service: s.Name, By: "schedule", Again: true, At: at, Next: then}, "due")
		}
	}
}

// isDueAgain reports whether a job or a worker needs another run.
func isDueAgain(c state.Cluster, s state.Service, run state.JobRun) bool {
	return run.State == "" || (s.Worker() && !c.Completed(s.Name))
}

// clearJob removes the containers of earlier runs once a job is due again. The last run is kept
// for its log, and a run in progress finishes.
func clearJob(d *draft, s state.Service, run state.JobRun) {
	for i := range d.Cluster.Of(s.Name) {
		h, _ := d.Cluster.Hosts.Get(i.Host)
		switch {
		case i.Phase == state.Done && (isDueAgain(d.Cluster, s, run) || h.Draining):
			d.do(state.Drain{ID: i.ID, Why: "it belongs to a finished run"}, "an earlier run")
		case !i.Active() || mustFinishRunning(d.Cluster, i):
		case i.Role != state.RoleJob && s.Once():
			d.do(state.Drain{ID: i.ID, Why: "the service has become a job"}, "an earlier run")
		}
	}
}

// mustFinishRunning reports whether a job's run must be allowed to finish although the job has
// changed: no revision interrupts a migration. That includes a job that has become a worker by
// losing its last dependent. If an operator has declared the job a long-running service, the
// run is not expected to finish.
func mustFinishRunning(c state.Cluster, i state.Instance) bool {
	if i.Role != state.RoleJob || !i.Active() {
		return false
	}
	s, defined := c.Spec.Services[i.Service]
	return c.RolledBackAutomatically() || s.Job != nil || (!defined && !definitionOf(c, i).Scheduled())
}

// jobNotYet returns the reason no instance of a job may be placed now, or "" if
// one may.
func (r *round) jobNotYet(s state.Service) string {
	swapped := func(c state.Cluster, s state.Service) string { return whySwapped(c, s.Name) }
	onState := func(check func(state.Cluster, state.Service) string) func(state.Service) string {
		return func(s state.Service) string { return check(r.Cluster, s) }
	}
	checks := []func(state.Service) string{
		r.backoff, onState(swapped), onState(awaitsSet), onState(adoptionUndecided), onState(jobOfCompose), r.jobBeforeReplaced, onState(awaitsStart),
		r.awaitsAdoptedDependencies, r.jobAwaitsTurn, r.awaitsWake, r.awaitsRecoveredData, onState(awaitsOwedBackup),
	}
	for _, check := range checks {
		if why := check(s); why != "" {
			return why
		}
	}
	return ""
}

// jobOfCompose returns the reason a job waits for a dependent service whose
// containers docker compose created after running the job itself, or "" if
// there is none. The job waits until an operator has decided about those
// containers, and then until they are replaced or a later release arrives.
func jobOfCompose(c state.Cluster, s state.Service) string {
	run, _ := c.Jobs.Get(s.Name)
	for _, name := range dependents(c.Spec, s.Name) {
		switch t, _ := c.Adoptions.Get(name); t.State {
		case state.AdoptionWaiting, state.AdoptionReturned:
			if why := adoptionUndecided(c, c.Spec.Services[name]); why != "" {
				return "waiting along with " + name + ": " + why
			}
		case state.AdoptionAdopted:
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
			waits := slices.ContainsFunc(spec.Services[name].DependsOn, func(d state.Dependency) bool {
				return d.Completed && d.Service == found[n]
			})
			if waits && !slices.Contains(found, name) {
				found = append(found, name)
			}
		}
	}
	return found[1:]
}

// jobBeforeReplaced returns a reason to wait if one of a job's dependencies is
// about to be stopped for replacement, and "" otherwise. A schedule cannot wait for long,
// because the replacement may be waiting too.
func (r *round) jobBeforeReplaced(s state.Service) string {
	const patience = time.Minute
	run, _ := r.Cluster.Jobs.Get(s.Name)
	for _, d := range s.DependsOn {
		other := r.Cluster.Spec.Services[d.Service]
		if (!other.Stateful && !other.Update.StopFirst) || r.held(other) {
			continue
		}
		for i := range r.Cluster.Replicas(other.Name) {
			why := r.unwanted(other, i)
			if !i.Active() || why == "" {
				continue
			}
			isStalled := r.Cluster.Rollout.Stalled && r.Cluster.Rollout.Of(other.Name)
			if !s.Scheduled() || !(isStalled || r.elapsed(run.Due, patience)) {
				return "waiting for " + i.Name + " to be replaced: " + why
			}
		}
	}
	return ""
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
