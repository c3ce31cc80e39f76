package state

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Job marks a service that runs to completion. Exit code 0 completes it, and it
// runs again only with a later release.
type Job struct {
	// Endless jobs may also run forever. They are treated like any other
	// service until an instance exits with code 0. Other jobs run once, on one
	// host, and their release waits for them.
	Endless bool `json:"endless,omitempty"`
	// Attempts is the number of failed runs after which the job fails. It is at
	// least 1.
	Attempts int `json:"attempts,omitempty"`
	// Schedule is when the job runs, in Timezone and independent of releases.
	// It is empty for a job that runs with each release.
	Schedule string `json:"schedule,omitempty"`
	Timezone string `json:"timezone,omitempty"`
	// Timeout limits each run of a scheduled job; 0 means no limit.
	Timeout time.Duration `json:"timeout,omitempty"`
}

// Once reports whether the service is a job that must complete.
func (s Service) Once() bool { return s.Job != nil && !s.Job.Endless }

// JobRun is the status of a job since it last became due.
type JobRun struct {
	Service string `json:"service"`
	// Revision is the spec revision that the job runs for, and Due is when it
	// became due. An instance placed earlier belongs to an earlier release.
	Revision uint64    `json:"revision"`
	Due      time.Time `json:"due"`
	// State is empty until the job has ended.
	State JobState  `json:"state,omitempty"`
	Ended time.Time `json:"ended,omitzero"`
	// Failures counts the failed runs, and Why is the reason for the last
	// failure.
	Failures int    `json:"failures,omitempty"`
	Why      string `json:"why,omitempty"`
	// Again means that the job has already completed for its release and is
	// running again.
	Again bool `json:"again,omitempty"`
	// AfterRecovery is set if recovered data lacks the job's effect.
	AfterRecovery bool `json:"after_recovery,omitempty"`
	// Args, if set by an operator, replaces the command for this run.
	Args []string `json:"args,omitempty"`
	// Next is the next scheduled time, computed from Schedule and Timezone.
	Next     time.Time `json:"next,omitzero"`
	Schedule string    `json:"schedule,omitempty"`
	Timezone string    `json:"timezone,omitempty"`
	// Uptime is how long a worker ran before it exited with code 0. PriorUptime is
	// the longest uptime of its earlier instances. Both are recorded from stateformat.Lifecycle on.
	Uptime      time.Duration `json:"uptime_ns,omitempty"`
	PriorUptime time.Duration `json:"prior_uptime_ns,omitempty"`
}

// JobState is the outcome of a job.
type JobState string

// Job outcomes.
const (
	JobCompleted JobState = "completed"
	JobFailed    JobState = "failed"
)

// Complete records that a job's container exited with code 0.
type Complete struct {
	ID string `json:"id"`
}

// RunJob makes a job due again.
type RunJob struct {
	Service string   `json:"service"`
	By      string   `json:"by"`
	Args    []string `json:"args,omitempty"`
	// Again lets dependents proceed without waiting for this run, if the job
	// has completed before.
	Again bool `json:"again,omitempty"`
	// At is the scheduled time of this run and Next is the following one. They
	// are zero for a run requested by an operator.
	At   time.Time `json:"at,omitzero"`
	Next time.Time `json:"next,omitzero"`
}

// ScheduleJob sets the next due time of a scheduled job.
type ScheduleJob struct {
	Service  string    `json:"service"`
	Schedule string    `json:"schedule"`
	Timezone string    `json:"timezone,omitempty"`
	Next     time.Time `json:"next"`
}

// Completed reports whether a job has completed since it last became due.
func (c Cluster) Completed(service string) bool {
	c = c.For(service)
	run, _ := c.Jobs.Get(service)
	if s := c.Spec.Services[service]; s.Worker() {
		return c.workerExited(s, run)
	}
	return run.State == JobCompleted || run.Again
}

// Scheduled reports whether the service is a job with a schedule.
func (s Service) Scheduled() bool { return s.Job != nil && s.Job.Schedule != "" }

// belongs reports whether an instance is part of the currently due run. A
// scheduled run still counts after a release changes the job.
func (run JobRun) belongs(i Instance, s Service) bool {
	return !i.PlacedAt.Before(run.Due) && (i.Revision == s.Hash || s.Scheduled())
}

// jobs modifies the status of jobs.
type jobs struct{ *change }

// markDue makes the jobs of a spec due that has come into force. After a rollback
// they do not run: they have run for that spec, and running them again does not
// undo what was done since. Workers do run; see demandWorker.
func (ch jobs) markDue(old Spec, back bool) {
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		s := ch.Spec.Services[name]
		if s.Job == nil {
			ch.Jobs = ch.Jobs.Delete(name)
			continue
		}
		if known, _ := ch.Jobs.Get(name); s.Scheduled() {
			if known.Schedule == "" {
				ch.Jobs = ch.Jobs.Put(name, JobRun{Service: name, Revision: ch.Spec.Revision, Due: ch.now, State: JobCompleted})
			}
			continue
		}
		if s.Worker() && ch.Supports(stateformat.Lifecycle) {
			ch.demandWorker(s, back)
			continue
		}
		run := JobRun{Service: name, Revision: ch.Spec.Revision, Due: ch.now}
		if back {
			run.State = JobCompleted
			run.Ended = ch.now
		} else if running, ok := ch.reusableRun(s, old); ok {
			run.Due = running.Due
			run.Failures = running.Failures
		}
		ch.Jobs = ch.Jobs.Put(name, run)
		if s.Once() && !back && !ch.Rollout.Of(name) {
			ch.Rollout.Services = append(ch.Rollout.Services, name)
			slices.Sort(ch.Rollout.Services)
		}
	}
}

// repeatInPreview makes the jobs that run with each release due again, because the data that they have
// prepared was replaced. It returns their names, and does nothing unless the view's project is a preview.
func (ch jobs) repeatInPreview(by string) (names []string) {
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		scale, _ := ch.Scales.Get(name)
		if s := ch.Spec.Services[name]; !s.Once() || s.Scheduled() || scale.Desired == 0 || scale.Stopped() || !ch.isDisposable(name) {
			continue
		}
		ch.Jobs = ch.Jobs.Put(name, JobRun{Service: name, Revision: ch.Spec.Revision, Due: ch.now})
		ch.Failures = ch.Failures.Delete(name)
		ch.event(Event{Kind: EventJobDue, Service: name, By: by})
		names = append(names, name)
	}
	return names
}

// reusableRun returns the run in progress, if its result also holds for the new spec: neither
// the job nor anything that it works on has changed.
func (ch jobs) reusableRun(s Service, old Spec) (JobRun, bool) {
	run, _ := ch.Jobs.Get(s.Name)
	if !ch.Supports(stateformat.Stages) || run.State != "" || len(run.Args) > 0 {
		return run, false
	}
	for name, other := range ch.Spec.Services {
		used := other.Database != nil || slices.ContainsFunc(s.DependsOn, func(d Dependency) bool { return d.Service == name })
		if used && other.Hash != old.Services[name].Hash {
			return run, false
		}
	}
	for i := range ch.InRole(s.Name, RoleJob) {
		if i.Active() && run.belongs(i, s) {
			return run, true
		}
	}
	return run, false
}

// retry makes a job or worker due again if its last run has failed the release.
func (ch jobs) retry(service string) {
	if exit, _ := ch.ExitOf(service); exit.Regressed {
		ch.resumeWorker(service)
	}
	if run, _ := ch.Jobs.Get(service); run.State == JobFailed && !run.Again && !ch.Spec.Services[service].Scheduled() {
		ch.Jobs = ch.Jobs.Put(service, JobRun{Service: service, Revision: ch.Spec.Revision, Due: ch.now})
	}
}

// MayComplete reports whether a clean exit completes an instance. The run of a job does,
// even if a later revision has removed the job.
func (c Cluster) MayComplete(i Instance) bool {
	return c.MayExit(i.Service) || (i.Role == RoleJob && c.Supports(stateformat.Stages))
}

func (cmd Complete) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	s := ch.Spec.Services[i.Service]
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case !i.Active():
		return refuse("%s is %s and cannot complete", i.Name, i.Phase)
	case s.Job == nil && !ch.MayComplete(i):
		return refuse("%s is not a job", i.Service)
	}
	completed := instanceEvent(EventJobCompleted, i)
	completed.Duration = ch.now.Sub(i.PlacedAt)
	ch.event(completed)
	ch.recordMigration(i)
	ch.enter(i, Done, "")
	ch.Failures = ch.Failures.Delete(i.Service)
	if s.Worker() && ch.Supports(stateformat.Lifecycle) {
		jobs{ch}.completeWorker(s, i)
		return nil
	}
	run, _ := ch.Jobs.Get(i.Service)
	if !run.belongs(i, s) {
		return nil
	}
	run.Service = i.Service
	run.State = JobCompleted
	run.Ended = ch.now
	run.Why = ""
	ch.Jobs = ch.Jobs.Put(i.Service, run)
	return nil
}

func (cmd RunJob) apply(ch *change) error {
	s, ok := ch.Spec.Services[cmd.Service]
	if !ok || s.Job == nil {
		return refuse("%s is not a job", cmd.Service)
	}
	for i := range ch.Of(cmd.Service) {
		if i.Active() {
			return refuse("%s is still running as %s", cmd.Service, i.Name)
		}
	}
	last, _ := ch.Jobs.Get(cmd.Service)
	run := JobRun{
		Service: cmd.Service, Revision: ch.Spec.Revision, Due: ch.now, Args: cmd.Args, Again: cmd.Again && ch.Completed(cmd.Service),
		Next: last.Next, Schedule: last.Schedule, Timezone: last.Timezone,
	}
	if !cmd.At.IsZero() {
		if last.Next.IsZero() || cmd.At.Before(last.Next) {
			return refuse("%s has already run for its scheduled time %s", cmd.Service, cmd.At.Format(time.RFC3339))
		}
		run.Next = cmd.Next
	}
	ch.Jobs = ch.Jobs.Put(cmd.Service, run)
	ch.Failures = ch.Failures.Delete(cmd.Service)
	ch.event(Event{Kind: EventJobDue, Service: cmd.Service, By: cmd.By})
	return nil
}

func (cmd ScheduleJob) apply(ch *change) error {
	if s := ch.Spec.Services[cmd.Service]; !s.Scheduled() {
		return refuse("%s has no schedule", cmd.Service)
	}
	run, _ := ch.Jobs.Get(cmd.Service)
	run.Service = cmd.Service
	run.Schedule = cmd.Schedule
	run.Timezone = cmd.Timezone
	run.Next = cmd.Next
	ch.Jobs = ch.Jobs.Put(cmd.Service, run)
	return nil
}

// withCancellation adds a run's last canceled statement to the reason for its failure.
func (ch jobs) withCancellation(i Instance, reason string) string {
	if i.Role != RoleJob || !ch.Supports(stateformat.Migrations) {
		return reason
	}
	cause := ""
	for e := range ch.Events.Values() {
		if e.Kind == EventStatementCanceled && e.Object == i.ID {
			cause = e.Reason + "; then "
		}
	}
	return cause + reason
}

// fail counts a failed run. It returns false if this fails the job and, with
// it, its release.
func (ch jobs) fail(i Instance, reason string) (triesAgain bool) {
	s := ch.Spec.Services[i.Service]
	run, _ := ch.Jobs.Get(i.Service)
	if !s.Once() || !run.belongs(i, s) || run.State != "" {
		return s.Once()
	}
	run.Service = i.Service
	run.Why = reason
	run.Failures++
	if run.Failures >= max(1, s.Job.Attempts) {
		run.State = JobFailed
		run.Ended = ch.now
	}
	ch.Jobs = ch.Jobs.Put(i.Service, run)
	// A rerun or a scheduled run does not count against the release.
	return run.State == "" || run.Again || s.Scheduled()
}

// RehearsalLimits is x-deploy.rehearsal: the limits that a job must meet on a copy of its database.
// A zero field sets no limit, except that MaxDuration then is an hour.
type RehearsalLimits struct {
	MaxDuration time.Duration `json:"max_duration,omitempty"`
	// MaxLock limits how long one transaction blocks the reads or writes of a table.
	MaxLock time.Duration `json:"max_lock,omitempty"`
	// MaxGrowth is in bytes.
	MaxGrowth int64 `json:"max_growth,omitempty"`
	// MayDrop lists the tables and columns that the job may drop, rename, or add as required. An empty list
	// allows none, and nil allows all.
	MayDrop []string `json:"may_drop,omitzero"`
}
