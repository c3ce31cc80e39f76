package problems

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// scheduleSlack is how late a scheduled run may start before it counts as missed, if no
// earlier run is in the way.
const scheduleSlack = time.Minute

// job returns the problems of a service that runs to completion.
func (v View) job(name string) (all []Problem) {
	if scale, _ := v.Cluster.Scales.Get(name); scale.Desired == 0 {
		return nil
	}
	run, _ := v.Cluster.Jobs.Get(name)
	running := false
	silent := false
	for i := range v.Cluster.InRole(name, state.RoleJob) {
		running, silent = running || i.Active(), silent || (i.Active() && v.Cluster.OnLostHost(i))
	}
	if run.State == state.JobFailed {
		all = append(all, Problem{
			Key: JobFailed, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: run.Ended,
			Summary: fmt.Sprintf("%s has failed: %s", name, run.Why), Hint: fmt.Sprintf("supervisord logs %s; supervisord run-job %s", name, name),
		})
	}
	if p, missed := v.missedRun(name, run, running); missed {
		return append(all, p)
	}
	if run.State == "" && (!running || silent) && v.Pending[name] != "" {
		all = append(all, v.pending(name))
	}
	return all
}

// missedRun returns a problem if the next run of a scheduled job is overdue.
func (v View) missedRun(name string, run state.JobRun, running bool) (Problem, bool) {
	late := v.Now.Sub(run.Next)
	withinSlack := run.State != "" && late < scheduleSlack
	if !v.definition(name).Scheduled() || run.Next.IsZero() || late <= 0 || withinSlack {
		return Problem{}, false
	}
	p := Problem{
		Key: JobMissed, Severity: state.SeverityWarning, Subject: AboutService.Subject(name), Since: run.Next,
		Summary: fmt.Sprintf("%s missed its run at %s", name, run.Next.UTC().Format(time.RFC3339)),
	}
	switch {
	case running:
		p.Summary += fmt.Sprintf(": the previous run is still in progress after %s", v.Now.Sub(run.Due).Round(time.Second))
		p.Hint = fmt.Sprintf("check supervisord logs %s; set x-schedule.timeout to stop runs that take too long", name)
	case v.Pending[name] != "":
		p.Summary += ": " + v.Pending[name]
	}
	return p, true
}

// workerExited returns a problem if a worker that has exited is not a one-shot command.
func workerExited(name string, exit state.WorkerExit) []Problem {
	if !exit.Unexpected {
		return nil
	}
	return []Problem{{
		Key: ServiceExited, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: exit.At,
		Summary: fmt.Sprintf("%s exited with code 0 after %s and stays down because it has no restart policy", name, state.Brief(exit.Uptime)),
		Hint:    fmt.Sprintf(`run supervisord start %s; set restart: always to keep it running, or restart: "no" if it is meant to exit`, name),
	}}
}

// slowStarts returns a problem for each instance that has exceeded its start
// timeout, including instances of services that a rollback has removed.
func (v View) slowStarts() (all []Problem) {
	for i := range v.Cluster.Instances.Values() {
		if h, _ := v.Cluster.Hosts.Get(i.Host); i.SlowStart == "" || h.IsLost() {
			continue
		}
		hint := v.stuckHint(i.Service)
		if _, defined := v.Cluster.Service(i.Service); !defined {
			hint = fmt.Sprintf("it is removed once it is ready; if it is stuck, run docker stop %s on %s", i.Name, i.Host)
		}
		why := "it is stateful"
		if !v.Cluster.HoldsData(i) {
			why = "no other instance serves"
			hint = "follow it with supervisord logs " + i.Service + "; if such a start is normal, raise x-deploy.ready_within"
		}
		all = append(all, Problem{
			Key: SlowStart, Severity: state.SeverityWarning, Subject: AboutService.Subject(i.Service), Since: i.PhaseAt,
			Summary: fmt.Sprintf("%s is still starting and is left running because %s: %s", i.Name, why, i.SlowStart), Hint: hint,
		})
	}
	return all
}

// stuckHint returns the commands that inspect and replace a stateful instance. The
// restart command is rejected during a rollout of the service.
func (v View) stuckHint(name string) string {
	replace := "supervisord restart " + name
	if v.Cluster.For(name).Rollout.Of(name) {
		replace = fmt.Sprintf("supervisord stop %s and supervisord start %s, or deploy a fix", name, name)
	}
	return fmt.Sprintf("check its progress with supervisord logs %s; if it is stuck, run %s", name, replace)
}

// A service is out of memory after oomReports reports of killed processes within oomWindow.
const (
	oomReports = 3
	oomWindow  = 10 * time.Minute
)

// outOfMemory returns a problem for each service whose current instances keep losing processes.
func (v View) outOfMemory() (all []Problem) {
	kills := map[string][]state.Event{}
	for e := range v.Cluster.Events.Values() {
		if e.Kind != state.EventProcessKilled || v.Now.Sub(e.At) > oomWindow {
			continue
		}
		for i := range v.Cluster.Of(e.Service) {
			// The replacement of an instance takes its name.
			if i.Name == e.Instance && i.Active() && !e.At.Before(i.PlacedAt) {
				kills[e.Service] = append(kills[e.Service], e)
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(kills)) {
		if its := kills[name]; len(its) >= oomReports {
			all = append(all, Problem{
				Key: OutOfMemory, Severity: state.SeverityWarning, Subject: AboutService.Subject(name), Since: its[0].At,
				Summary: fmt.Sprintf("processes of %s are repeatedly killed for running out of memory, last in %s", name, its[len(its)-1].Instance),
				Hint:    "raise its memory limit, or run fewer workers in each instance",
			})
		}
	}
	return all
}

// CannotSleep means that sites stay awake because a host could not hold their requests.
const CannotSleep Key = "cannot_sleep"

func sleepObstacles(v View) (all []Problem) {
	for _, host := range v.reporting() {
		if why := v.Facts[host].CannotHold; why != "" {
			all = append(all, Problem{
				Key: CannotSleep, Severity: state.SeverityWarning, Subject: AboutHost.Subject(host),
				Summary: fmt.Sprintf("%s keeps idle sites awake: %s", host, why),
				Hint: "a site sleeps only if nginx on every host can queue its requests; check that nginx on " + host +
					" is running with its Lua module, and that no custom directive uses access_by_lua or include",
			})
		}
	}
	return all
}

// RollbackPartial means that a rollback has left a service as it was.
const RollbackPartial Key = "rollback_partial"

func (v View) stayingServices() (all []Problem) {
	for c := range v.Cluster.Views() {
		for _, name := range slices.Sorted(maps.Keys(c.Spec.Stays)) {
			all = append(all, Problem{
				Key: RollbackPartial, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
				Summary: fmt.Sprintf("%s was not rolled back with the other services: %s", name, c.Spec.Stays[name]),
				Hint:    fmt.Sprintf("deploy a compose file that has the running definition of %s", name),
			})
		}
	}
	return all
}
