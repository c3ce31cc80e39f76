package server

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/api"
)

// usage returns a host's utilization, or nil if the host has not reported it.
func (v view) usage(h state.Host) *api.HostUsage {
	use := v.local.Facts[h.Name].Use
	if h.Name == v.local.Host {
		use = v.local.Machine.Use()
	}
	if h.IsLost() || use == (problems.Use{}) {
		return nil
	}
	return &api.HostUsage{CPU: use.CPU, Memory: use.Memory, Disk: use.Disk}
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
func (v view) summarize(out *api.Service, s state.Service) {
	out.Serving = v.Working(s.Name)
	if in := s.Ingress; in != nil {
		r := traffic.RatesOf(v.local.Samples, s.Name)
		out.Hostnames = in.Hosts
		out.TLS = in.TLS == lbconfig.TLSAuto || in.TLS == lbconfig.TLSManual
		out.MissingCertificates = v.missingCertificates(s)
		if v.countsTraffic() {
			out.Traffic = &api.Traffic{Requests: r.Requests, Errors: r.Errors, LatencyP95: r.P95}
		}
	}
	run, _ := v.Jobs.Get(s.Name)
	if s.Scheduled() {
		out.Schedule = &api.Schedule{Cron: s.Job.Schedule, Timezone: s.Job.Timezone, Next: run.Next}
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
		out.State = api.ServiceAsleep
	} else if out.Desired == 0 {
		out.State = api.ServiceStopped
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

func (v view) serviceState(s api.Service, troubled bool) api.ServiceState {
	switch {
	case s.Exited:
		return api.ServiceDown
	case s.Serving == 0 && v.Waking(s.Name) && !v.WakeFailed(s.Name) && !troubled:
		return api.ServiceStarting
	case s.Serving == 0:
		_, raised := v.Alerts.Get(state.Alert{Key: string(problems.ServiceDown), Subject: "service " + s.Name}.ID())
		if s.Failures == nil && !raised && traffic.FirstStart(v.Cluster, s.Name) {
			return api.ServiceStarting
		}
		return api.ServiceDown
	case troubled:
		return api.ServiceDegraded
	case s.Serving < s.Desired, v.Rollout.Active() && v.Rollout.Of(s.Name), s.Restart != nil && s.Restart.State == state.RestartRolling:
		return api.ServiceUpdating
	}
	return api.ServiceHealthy
}

// jobState returns the state of a job and its latest run, which is nil if it has not run.
func (v view) jobState(name string, run state.JobRun) (api.ServiceState, *api.JobRun) {
	last := &api.JobRun{Started: run.Due, Ended: run.Ended, Reason: v.about(name, run.Why)}
	switch {
	case run.State == state.JobFailed:
		last.State = api.ServiceFailed
	case run.State == state.JobCompleted && run.Ended.IsZero() && v.Spec.Services[name].Scheduled():
		// A new scheduled job is marked as completed so that nothing waits for it.
		return api.ServiceScheduled, nil
	case run.State == state.JobCompleted && run.Ended.Equal(run.Due):
		// So is a job after a rollback, which does not run it.
		return api.ServiceCompleted, nil
	case run.State == state.JobCompleted:
		last.State = api.ServiceCompleted
	default:
		for i := range v.Of(name) {
			if i.Active() {
				last.State = api.ServiceRunning
			}
		}
		if last.State == "" {
			return api.ServicePending, nil
		}
	}
	return last.State, last
}

func (v view) missingCertificates(s state.Service) (all []api.MissingCertificate) {
	if s.Ingress.TLS == "" {
		return nil
	}
	for _, name := range s.Ingress.Hosts {
		h := state.SecureHost{Name: strings.ToLower(name), Service: s.Name, Mode: s.Ingress.TLS}
		c := v.cert(h)
		if c.State != api.CertNone && c.State != api.CertExpired {
			continue
		}
		order, _ := v.CertOrders.Get(h.Name)
		m := api.MissingCertificate{Hostname: h.Name, ServesHTTP: v.ServesPlain(h)}
		switch {
		case !h.Ordered():
			m.Reason, m.Hint = "tls is manual, and no valid certificate has been imported", "run "+problems.ImportCommand(h.Name)
		case v.Main().Spec.TLS == nil:
			m.Reason, m.Hint = "the main project names no CA", "set x-supervisor.tls in the main project"
		case c.Waits != "":
			m.Reason, m.Hint = "the order waits: "+c.Waits, "run supervisord certs to see the next attempt"
		case c.Ordering || order.Demanded || c.Failures == 0:
			m.Reason, m.Pending = "the order is in progress", true
		default:
			m.Reason = fmt.Sprintf("the order failed (%s): %s", c.FailedChallenge, c.Error)
			m.Hint = "it is retried automatically; to retry now, run supervisord certs renew " + strings.ReplaceAll(h.Name, "*", `\*`)
		}
		all = append(all, m)
	}
	return all
}

// sleep returns nil unless a service of the view's spec can sleep.
func (v view) sleep(name string) *api.Sleep {
	s := v.Spec.Services[name]
	if scale, _ := v.Scales.Get(name); !v.MaySleep(name) || s.Once() || scale.Stopped() {
		return nil
	}
	last, asleep := v.SleepOf(name)
	out := &api.Sleep{Asleep: asleep, Since: last.Since, Failed: v.WakeFailed(name), IdleSeconds: v.IdleTime(name).Seconds()}
	out.Why = v.about(name, last.Why)
	switch owner := cmp.Or(s.SidecarOf(), name); {
	case asleep, v.KeepsProjectAwake() == "":
	case v.Spec.Services[owner].Idle > 0:
		out.KeptAwakeBy = v.KeepsAwake(owner)
	default:
		out.KeptAwakeBy = v.KeepsProjectAwake()
	}
	return out
}

// explainSleep adds the sleep status, which may be nil, to the sentence about a service's count.
func explainSleep(s *api.Sleep, name, sentence string) string {
	switch {
	case s == nil:
		return sentence
	case s.Asleep:
		return fmt.Sprintf("%s is asleep after %s", name, s.Why)
	case s.Why != "":
		sentence += "; it was woken by " + s.Why
	}
	if s.KeptAwakeBy != "" {
		sentence += "; it is kept awake by " + s.KeptAwakeBy
	}
	return sentence
}
