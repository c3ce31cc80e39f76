package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// Service problems.
const (
	// ServiceDown means that no instance is ready or that all are unhealthy.
	ServiceDown Key = "service_down"
	// ServiceIncomplete: fewer instances are ready than desired.
	ServiceIncomplete Key = "service_incomplete"
	// CrashLoop means that instances are failing repeatedly.
	CrashLoop Key = "crash_loop"
	// InstancesUnhealthy means that some ready instances fail their health
	// check.
	InstancesUnhealthy Key = "instances_unhealthy"
	// ServiceAtMax means that the load needs more instances than the compose
	// file allows.
	ServiceAtMax Key = "service_at_max"
	// HostFull means that the load needs more instances, but the hosts have no
	// CPU for them.
	HostFull Key = "host_full"
	// Bottleneck means that requests wait, and that more instances did not serve
	// more of them.
	Bottleneck Key = "bottleneck"
	// LatencyUnmet means that a latency objective is missed, and that more
	// instances did not change that.
	LatencyUnmet Key = "latency_unmet"
	// ErrorRatio means that too many responses are server errors. Latency means
	// that responses are too slow.
	ErrorRatio Key = "error_ratio"
	Latency    Key = "latency"
	// MetricUnknown means that the custom metric that the service scales on
	// cannot be read.
	MetricUnknown Key = "metric_unknown"
	// SiteRejected means that nginx rejects the service's configuration.
	SiteRejected Key = "site_rejected"
	// FilesMissing means that a host cannot copy the files that nginx serves from the service's image.
	FilesMissing Key = "files_missing"
	// JobFailed means that a job's last run failed and will not be retried
	// automatically.
	JobFailed Key = "job_failed"
	// JobMissed reports that a scheduled job did not start at its scheduled time.
	JobMissed Key = "job_missed"
	// SlowStart reports that an instance is still starting after its start timeout.
	SlowStart Key = "slow_start"
	// OutOfMemory means that processes in running instances are repeatedly killed for memory.
	OutOfMemory Key = "out_of_memory"
	// ServiceExited reports that a long-running service without a restart policy exited
	// with code 0 and stays down.
	ServiceExited Key = state.WorkerExitedAlert
	// ServiceStopped means that an operator has stopped the service.
	ServiceStopped Key = "service_stopped"
	// ActionPending means that some other action is due but has to wait.
	ActionPending Key = "action_pending"
)

// crashes is the number of consecutive failures that make a crash loop, and
// calmAfter is the time without a failure that ends it.
const (
	crashes   = 3
	calmAfter = time.Minute
	// firstStart is how long a service's first instances may take before an
	// alert is raised.
	firstStart = 5 * time.Minute
)

func (v View) services() (all []Problem) {
	for name := range v.Cluster.Services() {
		all = append(all, v.service(name)...)
	}
	return slices.Concat(all, v.slowStarts(), v.outOfMemory())
}

func (v View) service(name string) (all []Problem) {
	if scale, _ := v.Cluster.Scales.Get(name); scale.Stopped() {
		return []Problem{{
			Key: ServiceStopped, Severity: state.SeverityInfo, Subject: AboutService.Subject(name), Since: scale.Rest.Since,
			Summary: fmt.Sprintf("%s was stopped by %s", name, scale.Rest.By), Hint: "supervisord start " + name,
		}}
	}
	if v.definition(name).Once() {
		return v.job(name)
	}
	if exit, exited := v.Cluster.ExitOf(name); exited {
		return workerExited(name, exit)
	}
	if v.resting(name) {
		return append(v.site(name), brokenRoutes(v, name)...)
	}
	if last, asleep := v.Cluster.SleepOf(name); asleep {
		return append(v.site(name), Problem{
			Key: ServiceDown, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: last.Since,
			Summary: name + " fell asleep without a working instance", Hint: "to try again, run supervisord start " + name,
		})
	}
	return slices.Concat(
		v.availability(name), avoidedInstances(v, name), crashing(v, name), atMax(v, name), v.site(name),
		overloaded(v, name), responseProblems(v, name), brokenRoutes(v, name), imbalance(v, name), memory(v, name),
	)
}

// resting reports whether a service is asleep or within the time that it may take to wake, and
// is not known to be broken.
func (v View) resting(name string) bool {
	last, asleep := v.Cluster.SleepOf(name)
	if asleep {
		return !last.Failed
	}
	inTime := last.Waking && v.Now.Sub(last.Since) < v.definition(name).StartTimeout()
	return inTime && !v.Cluster.WakeFailed(name)
}

// availability compares the working instances of a service with its desired count. Any
// shortfall is a problem, whatever its cause.
func (v View) availability(name string) (all []Problem) {
	scale, _ := v.Cluster.Scales.Get(name)
	subject := AboutService.Subject(name)
	var unhealthy []state.Instance
	for i := range v.Cluster.Replicas(name) {
		if h, _ := v.Cluster.Hosts.Get(i.Host); i.Phase == state.Ready && i.Unhealthy != "" && !h.IsLost() {
			unhealthy = append(unhealthy, i)
		}
	}
	ready := v.Cluster.Working(name) + len(unhealthy)
	why, hint := v.missing(name)
	switch {
	case scale.Desired == 0:
	case ready == 0:
		all = append(all, v.down(name, why, hint))
	case len(unhealthy) == ready:
		all = append(all, v.allUnhealthy(name, unhealthy))
	case ready < scale.Desired:
		short := Problem{
			Key: ServiceIncomplete, Severity: state.SeverityWarning, Subject: subject,
			Summary: fmt.Sprintf("%s has %d of %s ready", name, ready, instances(scale.Desired)), Hint: hint,
		}
		if why == "" {
			// An ordinary scale-out is shown, but notifies no one.
			short.minDuration = firstStart
		} else {
			short.Summary, short.Since = short.Summary+": "+why, v.failingSince(name)
		}
		all = append(all, short)
	case v.Pending[name] != "":
		all = append(all, v.pending(name))
	}
	if n := len(unhealthy); n > 0 && n < ready {
		since, _ := unhealthySince(unhealthy)
		all = append(all, Problem{
			Key: InstancesUnhealthy, Severity: state.SeverityWarning, Subject: subject, Since: since,
			Summary: fmt.Sprintf("%d of %s of %s failed health checks: %s: %s", n, instances(ready), name, unhealthy[0].Name, unhealthy[0].Unhealthy),
		})
	}
	return all
}

// down returns the problem of a service without a ready instance.
func (v View) down(name, why, hint string) Problem {
	p := Problem{
		Key: ServiceDown, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: v.downSince(name),
		Summary: fmt.Sprintf("%s is down: %s", name, orStarting(why)), Hint: hint,
	}
	f, _ := state.Failing(v.Cluster, name, v.Now)
	first := f.Count < crashes && traffic.FirstStart(v.Cluster, name)
	if first && f.Count == 0 {
		p.Since = time.Time{}
		p.firstStart = true
	}
	// The first instances may pull their images, wait for their dependencies, and fail
	// once or twice until those are up.
	if (first && !v.Cluster.For(name).Rollout.Paused) || (why == "" && p.Since.IsZero()) {
		p.minDuration = firstStart
	}
	return p
}

func (v View) allUnhealthy(name string, unhealthy []state.Instance) Problem {
	_, since := unhealthySince(unhealthy)
	p := Problem{
		Key: ServiceDown, Severity: state.SeverityError, Subject: AboutService.Subject(name), Since: since,
		Summary: fmt.Sprintf("all %s of %s are unhealthy: %s", instances(len(unhealthy)), name, unhealthy[0].Unhealthy),
		Hint:    "check the service's dependencies and its health check; unhealthy instances keep serving until a replacement is healthy",
	}
	if len(unhealthy) == 1 {
		p.Summary = fmt.Sprintf("%s is unhealthy: %s", unhealthy[0].Name, unhealthy[0].Unhealthy)
	}
	if v.Cluster.HoldsData(unhealthy[0]) {
		p.Hint = "it is stateful and may be recovering, so it is left running; " + v.stuckHint(name)
	}
	return p
}

func (v View) pending(name string) Problem {
	return Problem{Key: ActionPending, Severity: state.SeverityWarning, Subject: AboutService.Subject(name), Summary: name + ": " + v.Pending[name]}
}

// crashing returns a problem while a service's instances are failing
// repeatedly. Neither a briefly ready instance nor a slow attempt clears it.
func crashing(v View, name string) []Problem {
	f, _ := v.Cluster.Failures.Get(name)
	scale, _ := v.Cluster.Scales.Get(name)
	_, failing := state.Failing(v.Cluster, name, v.Now)
	undecided := failing && (v.Cluster.Working(name) < scale.Desired || v.recovered(name, f.Last))
	if f.Count < crashes || (!undecided && !v.Now.Before(f.Retry.Add(calmAfter))) {
		return nil
	}
	return []Problem{{
		Key: CrashLoop, Severity: state.SeverityWarning, Subject: AboutService.Subject(name), Since: v.failingSince(name),
		Summary: fmt.Sprintf("%s failed %d times in a row: %s", name, f.Count, f.Reason), Hint: failureHint(name, f) + restoreHint(v, name, f),
	}}
}

func orStarting(why string) string {
	if why == "" {
		return "no instance is ready yet"
	}
	return why
}

// missing returns the reason desired instances are missing, and a hint. The
// reason is "" if they are merely starting.
func (v View) missing(name string) (why, hint string) {
	switch p, _ := v.Cluster.Pairs.Get(name); {
	case p.PromotionFailed(v.Cluster):
		return "its standby on " + p.Switch.To + " cannot be promoted", cancelHint(v.Cluster, p)
	case p.Switch.Phase == state.SwitchPromoting:
		return "its standby on " + p.Switch.To + " is being promoted", ""
	case p.Switch.Phase == state.SwitchStopping:
		return "its primary is being switched to " + p.Switch.To, ""
	}
	for i := range v.Cluster.Replicas(name) {
		if h, _ := v.Cluster.Hosts.Get(i.Host); i.Active() && h.IsLost() {
			return fmt.Sprintf("%s is on host %s, which is lost", i.Name, h.Name), ""
		}
	}
	f, _ := v.Cluster.Failures.Get(name)
	if f.Count == 0 || v.superseded(name, f) {
		return v.Pending[name], ""
	}
	why = f.Reason
	if f.Count > 1 {
		why += fmt.Sprintf(" (%d failures in a row", f.Count)
		if wait := f.Retry.Sub(v.Now); wait > 0 {
			why += ", next attempt in " + state.Brief(wait)
		}
		why += ")"
	}
	return why, failureHint(name, f) + restoreHint(v, name, f)
}

const restoreImageHint = "if the image is built from source, run supervisord up --build; otherwise check that its registry has it"

// failureHint returns the hint for a service's last failure. An instance that never started has no logs.
func failureHint(name string, f state.FailureStreak) string {
	switch f.LastFault() {
	case state.FaultNoImage:
		return restoreImageHint
	case state.FaultDiskFull:
		return "free up disk space on " + cmp.Or(f.Host, "the host") + ", for example with docker image prune"
	}
	return "supervisord logs " + name
}

// restoreHint returns the end of the hint for a database whose server keeps exiting, or "".
func restoreHint(v View, name string, f state.FailureStreak) string {
	c := v.Cluster.For(name)
	hasOtherCause := f.LastFault() == state.FaultNoImage || f.LastFault() == state.FaultDiskFull || (c.Rollout.Active() && c.Rollout.Of(name))
	if f.Count < 2 || hasOtherCause || !c.Spec.BackupOf(name).OfDatabase() || len(slices.Collect(c.BackupsOf(name))) == 0 {
		return ""
	}
	if p, _ := c.Pairs.Get(name); p.Standby.Stage == state.StandbyBuilt {
		// The standby has later writes than any backup, and a restore would discard it.
		return "; if its files are damaged, run supervisord data switch " + name
	}
	return "; if its files are damaged, run supervisord backup restore " + name + " --at latest"
}

// superseded reports whether a service's last failure no longer explains why instances are missing. The
// instance that became ready after the failure may be gone by now.
func (v View) superseded(name string, f state.FailureStreak) bool {
	h, _ := v.Cluster.Hosts.Get(f.Host)
	ready := v.since(state.EventInstanceReady, func(e state.Event) bool { return e.Service == name && e.Role == state.RoleServing })
	return h.Lost.After(f.Last) || ready.After(f.Last) || v.recovered(name, f.Last)
}

// recovered reports whether an instance has become ready since a failure.
func (v View) recovered(name string, failed time.Time) bool {
	for i := range v.Cluster.Replicas(name) {
		if i.Phase == state.Ready && i.PhaseAt.After(failed) {
			return true
		}
	}
	return false
}

func atMax(v View, name string) []Problem {
	d, ok := v.Decisions[name]
	if ok && d.Reason == autoscale.ReasonHostFull && d.Wanted > d.To {
		return []Problem{{
			Key: HostFull, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("%s needs %s but stays at %d: no host has spare CPU", name, instances(d.Wanted), d.To),
			Hint:    capacityHint(v.Cluster, "add a host or use larger hosts; supervisord ps shows CPU usage by instance"),
		}}
	}
	if d.Reason == autoscale.ReasonHostFull && d.Basis.Waiting > 0 {
		return []Problem{{
			Key: HostFull, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("requests to %s are waiting, and no host has spare CPU", name),
			Hint:    capacityHint(v.Cluster, "add a host or use larger hosts; supervisord ps shows CPU usage by instance"),
		}}
	}
	if d.Reason == autoscale.ReasonBottleneck {
		return []Problem{{
			Key: Bottleneck, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("requests to %s are waiting, and more instances did not serve more of them", name),
			Hint:    "check its database, the services that it calls, and other processes on its hosts",
		}}
	}
	if d.Reason == autoscale.ReasonLatencyUnmet {
		return []Problem{{
			Key: LatencyUnmet, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("%s misses its latency objective, and more instances did not change that", name),
			Hint:    "make the slow requests faster, or raise x-autoscale.latency",
		}}
	}
	if d.Reason == autoscale.ReasonConnections && d.Wanted > d.To {
		return []Problem{{
			Key: ServiceAtMax, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("%s needs %s, but %s", name, instances(d.Wanted), d.Basis.Connections),
			Hint:    "use smaller connection pools, or raise the database's connection limit",
		}}
	}
	if !ok || d.Reason != autoscale.ReasonAtMax || d.Wanted <= d.To {
		return nil
	}
	return []Problem{{
		Key: ServiceAtMax, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
		Summary: fmt.Sprintf("%s needs %s but is limited to %d", name, instances(d.Wanted), d.To),
		Hint:    "raise x-autoscale.max, or give each instance more CPU or memory",
	}}
}

// responseProblems returns the error ratio and latency problems of a service.
func responseProblems(v View, name string) (all []Problem) {
	r := traffic.RatesOf(v.Samples, name)
	if in := v.definition(name).Ingress; r.Requests <= 0 || (in != nil && in.Maintenance.On) || !v.anyReady(name) {
		// The 503 responses of a service that is closed or down are no news.
		return nil
	}
	if above := RuleOf(v.Cluster.Spec, ErrorRatio).Above; above > 0 && r.Errors/r.Requests >= above {
		all = append(all, Problem{
			Key: ErrorRatio, Severity: state.SeverityError, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("%.0f%% of requests to %s fail", 100*min(1, r.Errors/r.Requests), name),
			Hint:    "supervisord logs " + name + backendsHint(v, name),
		})
	}
	if above := RuleOf(v.Cluster.Spec, Latency).Above; above > 0 && r.P95 >= above {
		all = append(all, Problem{
			Key: Latency, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
			Summary: fmt.Sprintf("the p95 latency of %s is %s", name, state.Brief(time.Duration(r.P95*float64(time.Second)))),
			Hint:    "supervisord why " + name + " shows its resource usage" + backendsHint(v, name),
		})
	}
	return all
}

// currentRates returns the traffic of the service of an alert about its responses. It returns false for any other
// alert, and if no request was measured.
func (v View) currentRates(a state.Alert) (traffic.Rates, bool) {
	if Key(a.Key) != ErrorRatio && Key(a.Key) != Latency {
		return traffic.Rates{}, false
	}
	r := traffic.RatesOf(v.Samples, v.serviceOf(a.Subject))
	return r, r.Requests > 0
}

// lingering returns the summary of an alert that is about to be cleared. Its recorded value is out of date.
func (v View) lingering(a state.Alert) string {
	r, measured := v.currentRates(a)
	name := v.serviceOf(a.Subject)
	switch {
	case Key(a.Key) == ErrorRatio && measured:
		return fmt.Sprintf("requests to %s failed recently, and %.0f%% fail now", name, 100*min(1, r.Errors/r.Requests))
	case Key(a.Key) == ErrorRatio:
		return fmt.Sprintf("requests to %s failed recently", name)
	case Key(a.Key) == Latency:
		return fmt.Sprintf("responses of %s were slow recently", name)
	}
	return a.Summary
}

// cannotWait reports whether a problem must be shown although its alert is not due yet. It must have lasted long
// enough to be recorded. A full CPU is then shown if it explains another of all current problems. Errors are shown if at
// least one request a second fails, and either most requests fail or a host was just lost.
func (v View) cannotWait(p Problem, all []Problem) bool {
	_, recorded := v.Cluster.Onsets.Get(p.ID())
	if _, raised := v.Cluster.Alerts.Get(p.ID()); raised || !recorded {
		return false
	}
	if p.Key != ErrorRatio {
		return p.Key == HostCPU && slices.ContainsFunc(all, func(symptom Problem) bool { return symptom.Cause == p.ID() })
	}
	r := traffic.RatesOf(v.Samples, p.Service)
	return r.Errors >= 1 && (r.Errors > r.Requests/2 || v.hasJustLostHost())
}

func (v View) anyReady(name string) bool {
	for i := range v.Cluster.Replicas(name) {
		if i.Phase == state.Ready {
			return true
		}
	}
	return false
}

// site returns the problems of a service's configuration in nginx.
func (v View) site(name string) []Problem {
	return append(v.rejectedSite(name), missingFiles(v, name)...)
}

// rejectedSite returns a single problem for all hosts whose nginx rejects the service's
// site.
func (v View) rejectedSite(name string) []Problem {
	var hosts []string
	reason := ""
	for h := range v.Cluster.Hosts.Values() {
		if why, rejected := h.RejectedSites[name]; rejected {
			hosts = append(hosts, h.Name)
			reason = why
		}
	}
	if len(hosts) == 0 {
		return nil
	}
	return []Problem{{
		Key: SiteRejected, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
		Since:   v.since(state.EventSiteRejected, func(e state.Event) bool { return e.Service == name }),
		Summary: fmt.Sprintf("nginx on %s rejected the configuration of %s, so the previous configuration stays active: %s", strings.Join(hosts, ", "), name, reason),
		Hint:    "fix the x-ingress settings of " + name + " in the compose file",
	}}
}

func instances(n int) string {
	if n == 1 {
		return "1 instance"
	}
	return fmt.Sprintf("%d instances", n)
}
