package state

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A worker is a service without a restart policy, ports or a health check. It may be
// a long-running process or a one-shot command, and the compose file does not tell
// which. It is supervised like any other service until it exits with code 0 on its
// own. It then stays down, as it would under docker compose.

// DefaultWorkerUptime is how long a worker must have run for a clean exit to be
// reported as a problem. x-supervisor.alerts.service_exited.above overrides it.
const DefaultWorkerUptime = 2 * time.Minute

// WorkerExitedAlert is the key of that problem.
const WorkerExitedAlert = "service_exited"

// Worker reports whether the service is supervised until it exits with code 0.
func (s Service) Worker() bool { return s.Job != nil && s.Job.Endless }

// MayExit reports whether a clean exit completes the service. A worker with several
// instances is not a one-shot command, so its instances are always replaced.
func (c Cluster) MayExit(service string) bool {
	s, _ := c.Service(service)
	scale, _ := c.Scales.Get(service)
	return s.Once() || (s.Worker() && scale.Desired <= 1)
}

// workerExited reports whether a worker has exited with code 0 and stays down.
func (c Cluster) workerExited(s Service, run JobRun) bool {
	if run.State != JobCompleted || !c.MayExit(s.Name) {
		return false
	}
	if run.Uptime > 0 || !run.Ended.Equal(run.Due) {
		return true
	}
	// Before stateformat.Lifecycle, a rollback marks every worker as completed at the moment it
	// becomes due. Only an exited instance proves such a mark right.
	_, exited := c.exitedInstance(s)
	return exited
}

func (c Cluster) exitedInstance(s Service) (Instance, bool) {
	for i := range c.Of(s.Name) {
		if i.Phase == Done && i.Revision == s.Hash {
			return i, true
		}
	}
	return Instance{}, false
}

// WorkerExit describes a worker that has exited with code 0 and stays down.
type WorkerExit struct {
	At time.Time
	// Uptime is how long the instance that exited had run.
	Uptime time.Duration
	// Unexpected reports whether the worker had run for too long to be a one-shot command.
	Unexpected bool
	// Regressed reports whether an earlier instance had run that long without exiting.
	Regressed bool
}

// ExitOf returns how a worker exited. It returns false if the service is not a
// worker or is still supervised.
func (c Cluster) ExitOf(service string) (WorkerExit, bool) {
	s, _ := c.Service(service)
	if !s.Worker() {
		return WorkerExit{}, false
	}
	c = c.For(service)
	run, _ := c.Jobs.Get(service)
	if !c.workerExited(s, run) {
		return WorkerExit{}, false
	}
	exit := WorkerExit{At: run.Ended, Uptime: run.Uptime}
	if i, ok := c.exitedInstance(s); ok && run.Uptime == 0 {
		exit.At, exit.Uptime = i.PhaseAt, i.PhaseAt.Sub(i.PlacedAt)
	}
	long := DefaultWorkerUptime
	if seconds := c.Spec.Alerts[WorkerExitedAlert].Above; seconds > 0 {
		long = time.Duration(seconds * float64(time.Second))
	}
	exit.Regressed = run.PriorUptime >= long
	exit.Unexpected = exit.Regressed || exit.Uptime >= long
	return exit, true
}

// demandWorker starts a new run of a worker for a release. A rollback leaves a worker
// down only if it has exited and the rollback does not change it.
func (ch jobs) demandWorker(s Service, back bool) {
	last, _ := ch.Jobs.Get(s.Name)
	exited := ch.workerExited(s, last)
	if _, unchanged := ch.exitedInstance(s); back && exited && unchanged {
		return
	}
	run := JobRun{Service: s.Name, Revision: ch.Spec.Revision, Due: ch.now}
	if back || !exited {
		run.PriorUptime = last.PriorUptime
	}
	for i := range ch.Replicas(s.Name) {
		if i.Phase == Ready {
			run.PriorUptime = max(run.PriorUptime, ch.now.Sub(i.PhaseAt))
		}
	}
	ch.Jobs = ch.Jobs.Put(s.Name, run)
}

// completeWorker records the clean exit of a worker's instance. If the worker is known
// to be long-running, the exit counts as a failure of the release that is rolling out.
func (ch jobs) completeWorker(s Service, i Instance) {
	run, _ := ch.Jobs.Get(s.Name)
	if i.Revision != s.Hash && ch.now.Sub(i.PhaseAt) < DefaultWorkerUptime && ch.MayExit(s.Name) && ch.Supports(stateformat.Stages) {
		// The earlier definition was a one-shot command, so a held release must not repeat it.
		run.PriorUptime = 0
		ch.Jobs = ch.Jobs.Put(s.Name, run)
	}
	if i.Revision != s.Hash || i.Restart != "" || !ch.MayExit(s.Name) {
		return
	}
	run.Service = s.Name
	run.State = JobCompleted
	run.Ended = ch.now
	run.Uptime = max(time.Millisecond, ch.now.Sub(i.PhaseAt))
	ch.Jobs = ch.Jobs.Put(s.Name, run)
	if exit, _ := ch.ExitOf(s.Name); exit.Regressed {
		reason := fmt.Sprintf(`exited with code 0 after %s, although %s is a long-running service (set restart: "no" if it is meant to exit)`, Brief(run.Uptime), s.Name)
		ch.countAgainstRelease(i, Fail{ID: i.ID, Reason: reason})
	}
}

// resumeWorker puts a worker that is marked as completed back under supervision. It
// reports whether the service was such a worker.
func (ch jobs) resumeWorker(service string) bool {
	last, _ := ch.Jobs.Get(service)
	if !ch.Spec.Services[service].Worker() || last.State != JobCompleted || !ch.Supports(stateformat.Lifecycle) {
		return false
	}
	ch.Jobs = ch.Jobs.Put(service, JobRun{
		Service: service, Revision: ch.Spec.Revision, Due: ch.now, PriorUptime: max(last.PriorUptime, last.Uptime),
	})
	return true
}

// ResumeWorker clears the completion mark of a worker that must keep running: it has been scaled out, or a
// rollback before stateformat.Lifecycle set the mark.
type ResumeWorker struct {
	Service string `json:"service"`
}

func (cmd ResumeWorker) apply(ch *change) error {
	if ch.Completed(cmd.Service) || !(jobs{ch}).resumeWorker(cmd.Service) {
		return refuse("%s has no completion mark to clear", cmd.Service)
	}
	return nil
}
