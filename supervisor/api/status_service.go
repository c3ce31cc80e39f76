package api

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ServiceState is the overall state of a service.
type ServiceState string

// States of a long-running service.
const (
	// ServiceHealthy means that all desired instances serve and nothing is wrong.
	ServiceHealthy ServiceState = "healthy"
	// ServiceDegraded means that the service serves but has a problem.
	ServiceDegraded ServiceState = "degraded"
	// ServiceDown means that no instance serves.
	ServiceDown ServiceState = "down"
	// ServiceStarting means that the first instances are starting and none has failed.
	ServiceStarting ServiceState = "starting"
	// ServiceUpdating means that the service serves while instances are added or replaced.
	ServiceUpdating ServiceState = "updating"
	// ServiceStopped means that no instance is desired.
	ServiceStopped ServiceState = "stopped"
	// ServiceAsleep means that the service was scaled to zero, and starts on demand.
	ServiceAsleep ServiceState = "asleep"
)

// States of a job.
const (
	// ServiceScheduled means that a scheduled job has not run yet.
	ServiceScheduled ServiceState = "scheduled"
	// ServicePending means that a job is due but has not started.
	ServicePending   ServiceState = "pending"
	ServiceRunning   ServiceState = "running"
	ServiceCompleted ServiceState = "completed"
	ServiceFailed    ServiceState = "failed"
)

// Traffic is what a service's clients got from all hosts in the last seconds, including
// the responses that nginx produced itself.
type Traffic struct {
	// Requests and Errors are per second. An error is a status of 500 or higher.
	Requests float64 `json:"requests"`
	Errors   float64 `json:"errors"`
	// LatencyP95 is in seconds. It is omitted if no instance responded.
	LatencyP95 float64 `json:"latency_p95,omitzero"`
}

// Schedule is the schedule of a job.
type Schedule struct {
	Cron     string    `json:"cron"`
	Timezone string    `json:"timezone,omitempty"`
	Next     time.Time `json:"next,omitzero"`
}

// JobRun is the latest run of a job.
type JobRun struct {
	// State is "running", "completed" or "failed".
	State ServiceState `json:"state"`
	// Started is when the run became due.
	Started time.Time `json:"started"`
	Ended   time.Time `json:"ended,omitzero"`
	// Reason is why the last attempt failed.
	Reason string `json:"reason,omitempty"`
}

// HostUsage is a host's utilization, as fractions from 0 to 1.
type HostUsage struct {
	CPU    float64 `json:"cpu"`
	Memory float64 `json:"memory"`
	Disk   float64 `json:"disk"`
}

// usage returns a host's utilization, or nil if the host has not reported it.
func (v view) usage(h state.Host) *HostUsage {
	use := v.local.Facts[h.Name].Use
	if h.Name == v.local.Host {
		use = v.local.Machine.Use()
	}
	if h.IsLost() || use == (problems.Use{}) {
		return nil
	}
	return &HostUsage{CPU: use.CPU, Memory: use.Memory, Disk: use.Disk}
}

// countsTraffic returns false if no host that has reported can count its requests, or if the
// leader has no measurements yet.
func (v view) countsTraffic() bool {
	for _, f := range v.local.Facts {
		if !f.TrafficUnknown {
			return true
		}
	}
	return len(v.local.Facts) == 0 && len(v.local.Samples) > 0
}

// summarize fills in a service's overall state and what its clients get.
func (v view) summarize(out *Service, s state.Service) {
	out.Serving = v.Working(s.Name)
	if in := s.Ingress; in != nil {
		r := traffic.RatesOf(v.Cluster, v.local.Samples, s.Name)
		out.Hostnames = in.Hosts
		out.TLS = in.TLS == lbconfig.TLSAuto || in.TLS == lbconfig.TLSManual
		out.MissingCertificates = v.missingCertificates(s)
		if v.countsTraffic() {
			out.Traffic = &Traffic{Requests: r.Requests, Errors: r.Errors, LatencyP95: r.P95}
		}
	}
	run, _ := v.Jobs.Get(s.Name)
	if s.Scheduled() {
		out.Schedule = &Schedule{Cron: s.Job.Schedule, Timezone: s.Job.Timezone, Next: run.Next}
	}
	worst, troubled := v.worstProblem(s.Name)
	if troubled {
		out.StateReason = worst.Summary
		out.StateSince = worst.Since
	}
	if s.Once() || out.Job != nil {
		out.State, out.LastRun = v.jobState(s.Name, run)
	} else {
		out.State = v.serviceState(*out, troubled)
	}
	if v.Asleep(s.Name) {
		out.State = ServiceAsleep
	} else if out.Desired == 0 {
		out.State = ServiceStopped
	}
}

// problemsOf returns the problems of a service, most severe first.
func (v view) problemsOf(service string) (its []problems.Problem) {
	for _, p := range v.found() {
		if p.Service == service {
			its = append(its, p)
		}
	}
	return its
}

// worstProblem returns a service's most severe problem. Instances that are merely
// starting alongside others that serve do not count.
func (v view) worstProblem(service string) (problems.Problem, bool) {
	its := slices.DeleteFunc(v.problemsOf(service), func(p problems.Problem) bool {
		if p.Key != problems.ServiceIncomplete {
			return p.Severity == state.SeverityInfo
		}
		_, raised := v.Alerts.Get(p.ID())
		return !raised && p.Cause == "" && v.failures(service) == nil && v.local.Pending[service] == ""
	})
	if len(its) == 0 {
		return problems.Problem{}, false
	}
	return its[max(0, slices.IndexFunc(its, func(p problems.Problem) bool { return p.Key == problems.ServiceDown }))], true
}

func (v view) serviceState(s Service, troubled bool) ServiceState {
	switch {
	case s.Exited:
		return ServiceDown
	case s.Serving == 0 && v.Waking(s.Name) && !v.WakeFailed(s.Name) && !troubled:
		return ServiceStarting
	case s.Serving == 0:
		_, raised := v.Alerts.Get(state.Alert{Key: string(problems.ServiceDown), Subject: "service " + s.Name}.ID())
		if s.Failures == nil && !raised && traffic.FirstStart(v.Cluster, s.Name) {
			return ServiceStarting
		}
		return ServiceDown
	case troubled:
		return ServiceDegraded
	case s.Serving < s.Desired, v.Rollout.Active() && v.Rollout.Of(s.Name), s.Restart != nil && s.Restart.State == state.RestartRolling:
		return ServiceUpdating
	}
	return ServiceHealthy
}

// jobState returns the state of a job and its latest run, which is nil if it has not run.
func (v view) jobState(name string, run state.JobRun) (ServiceState, *JobRun) {
	last := &JobRun{Started: run.Due, Ended: run.Ended, Reason: v.about(name, run.Why)}
	switch {
	case run.State == state.JobFailed:
		last.State = ServiceFailed
	case run.State == state.JobCompleted && run.Ended.IsZero() && v.Spec.Services[name].Scheduled():
		// A new scheduled job is marked as completed so that nothing waits for it.
		return ServiceScheduled, nil
	case run.State == state.JobCompleted && run.Ended.Equal(run.Due):
		// So is a job after a rollback, which does not run it.
		return ServiceCompleted, nil
	case run.State == state.JobCompleted:
		last.State = ServiceCompleted
	default:
		for i := range v.Of(name) {
			if i.Active() {
				last.State = ServiceRunning
			}
		}
		if last.State == "" {
			return ServicePending, nil
		}
	}
	return last.State, last
}
