package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Shortfall is the reason why a service does not do what its definition asks for.
type Shortfall struct {
	Service string `json:"service"`
	Reason  string `json:"reason"`
	// Final is set if waiting longer is unlikely to help.
	Final bool `json:"final,omitempty"`
}

const (
	// shortfallPatience is how long a shortfall may last while nothing works on it.
	shortfallPatience = time.Minute
	// hopelessStreak is the number of consecutive failures after which another attempt is not awaited.
	hopelessStreak = 3

	justStarted = "it has only just started"
)

// Shortfalls returns the shortfalls of a project's services, sorted by name. A service that is stopped or asleep
// has none. since is when the caller started to wait, and pending is as in Result.
func Shortfalls(c state.Cluster, pending map[string]string, since, now time.Time) (all []Shortfall) {
	advancing := isAdvancing(c)
	for _, name := range sortedNames(c.Spec.Services) {
		reason, final := shortfallOf(c, c.Spec.Services[name], now)
		if reason == "" {
			continue
		}
		if !final {
			final = isMisconfigured(c, name) || (!advancing && isHopeless(c, name, since, now))
			if _, failing := state.Failing(c, name, now); failing || reason != justStarted {
				reason += ": " + cmp.Or(slowStartOf(c, name), pending[name], whyUnfinished(c, name))
			}
		}
		all = append(all, Shortfall{Service: name, Reason: reason, Final: final})
	}
	return all
}

// isHopeless reports whether a service has had its chance since the wait began, and since the services that it
// may need became ready. An earlier failure may have had a cause that is gone.
func isHopeless(c state.Cluster, service string, since, now time.Time) bool {
	needed := behind(c.Spec, service)
	for name, s := range c.Spec.Services {
		if run, _ := c.Jobs.Get(name); s.Once() && !s.Scheduled() {
			since = later(since, run.Ended)
		} else if first, _ := readyTimes(c, s); name != service && (s.Stateful || slices.Contains(needed, name)) {
			since = later(since, first)
		}
	}
	overdue := now.Sub(since) >= shortfallPatience
	f, _ := c.Failures.Get(service)
	if f.Last.After(since) {
		return overdue || f.Count >= hopelessStreak
	}
	for i := range c.Replicas(service) {
		isNew := i.Phase == state.Ready && now.Sub(i.PhaseAt) < shortfallPatience && i.PhaseAt.After(since)
		if (isNew || i.Phase == state.Assigned || i.Phase == state.Starting) && !c.OnLostHost(i) {
			return false
		}
	}
	// The leader needs a moment to place the next attempt.
	return overdue && now.Sub(f.Retry) >= state.DefaultMonitor
}

// shortfallOf describes what a service lacks, or returns "". final is set if nothing will change that.
func shortfallOf(c state.Cluster, s state.Service, now time.Time) (reason string, final bool) {
	scale, _ := c.Scales.Get(s.Name)
	run, _ := c.Jobs.Get(s.Name)
	exit, exited := c.ExitOf(s.Name)
	switch {
	case scale.Asleep && c.WakeFailed(s.Name):
		return "it fell asleep after a failed start; to try again, run supervisord restart " + s.Name, true
	case scale.Wanted() == 0, s.Scheduled():
		return "", false
	case exited && exit.Unexpected:
		return "it has exited and stays down; to start it again, run supervisord start " + s.Name, true
	case c.Completed(s.Name), jobOfCompose(c, s) != "":
		return "", false
	case s.Once() && run.State == state.JobFailed:
		return "the job has failed: " + run.Why + "; to try again, run supervisord run-job " + s.Name, true
	case s.Once():
		return "the job has not completed", false
	}
	// The instances above an autoscaler's minimum come and go with the load.
	wanted := scale.Wanted()
	if policy := c.Spec.Services[cmp.Or(s.SidecarOf(), s.Name)].Autoscale; policy != nil {
		wanted = min(wanted, max(1, policy.Min))
	}
	if working := c.Working(s.Name); working < wanted {
		return fmt.Sprintf("%d of %d instances work", working, wanted), false
	}
	instances := slices.Collect(c.Replicas(s.Name))
	if s.Ingress != nil && !slices.ContainsFunc(instances, func(i state.Instance) bool { return i.RoutedIn(c) }) {
		return "it gets no requests", false
	}
	// Without a health check, an instance that is about to crash is ready too.
	monitor := min(cmp.Or(s.Update.Monitor, state.DefaultMonitor), state.DefaultMonitor)
	if !slices.ContainsFunc(instances, func(i state.Instance) bool { return i.Phase == state.Ready && now.Sub(i.PhaseAt) >= monitor }) {
		return justStarted, false
	}
	return "", false
}

// isAdvancing reports whether something in a project is starting or at work that the other services may wait for.
func isAdvancing(c state.Cluster) bool {
	for i := range owned(c, c.Instances) {
		starts := i.Phase == state.Assigned || i.Phase == state.Starting
		if _, failing := c.Failures.Get(i.Service); starts && !failing && !i.Misconfigured && !c.OnLostHost(i) {
			return true
		}
	}
	for m := range c.Machines.Values() {
		if m.Phase == state.MachineRequested {
			return true
		}
	}
	return Migrating(c) || restoresData(c) || c.Rebuild.Active()
}

// slowStartOf describes an instance of a service that has exceeded its start timeout, or returns "".
func slowStartOf(c state.Cluster, service string) string {
	for i := range c.Replicas(service) {
		if i.Phase == state.Starting && i.SlowStart != "" {
			return i.Name + " is not ready: " + i.SlowStart
		}
	}
	return ""
}

// isMisconfigured reports whether an instance of a service's active definition has state.Instance.Misconfigured.
func isMisconfigured(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Starting && i.Misconfigured && i.Revision == c.Spec.Services[service].Hash {
			return true
		}
	}
	return false
}

// BrokenPage returns the shortfall of a site whose front page has been broken for the time that a caller has waited.
func BrokenPage(site string, v Visit, waited time.Duration) Shortfall {
	return Shortfall{
		Service: site, Final: waited >= errorsPersist,
		Reason: v.String() + "; if that is expected, deploy with --accept-errors, or set x-ingress.health.ignore_errors",
	}
}
