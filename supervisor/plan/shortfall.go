package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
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
)

// Shortfalls returns the shortfalls of a project's services, sorted by name. A service that is stopped or asleep
// has none. since is when the caller started to wait, and pending is as in Result.
func Shortfalls(c state.Cluster, pending map[string]string, since, now time.Time) (all []Shortfall) {
	overdue := now.Sub(since) >= shortfallPatience
	stuck := overdue && !isAdvancing(c)
	for _, name := range sortedNames(c.Spec.Services) {
		s := c.Spec.Services[name]
		reason, final := shortfallOf(c, s)
		if reason == "" {
			continue
		}
		if !final {
			f, _ := c.Failures.Get(name)
			// An earlier failure may have had a cause that the deploy has removed.
			failsAgain := f.Last.After(since) && (overdue || f.Count >= hopelessStreak)
			final = stuck || failsAgain || isMisconfigured(c, name)
			reason += ": " + cmp.Or(slowStartOf(c, name), pending[name], whyUnfinished(c, name))
		}
		all = append(all, Shortfall{Service: name, Reason: reason, Final: final})
	}
	return all
}

// shortfallOf describes what a service lacks, or returns "". final is set if nothing will change that.
func shortfallOf(c state.Cluster, s state.Service) (reason string, final bool) {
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
	if s.Ingress != nil && !slices.ContainsFunc(slices.Collect(c.Replicas(s.Name)), func(i state.Instance) bool { return i.RoutedIn(c) }) {
		return "it gets no requests", false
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
