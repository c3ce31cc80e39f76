package problems

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// attribute fills in the ID, the service and the cause of each problem. A cause is
// always a problem in all that has no cause itself.
func (v View) attribute(all []Problem) {
	index := map[string]int{}
	for n := range all {
		p := &all[n]
		p.Ref = p.ID()
		p.Cause = ""
		if p.Service == "" {
			p.Service = v.serviceOf(p.Subject)
		}
		index[p.Ref] = n
	}
	v.attributeToLostData(all)
	root := func(n int) int {
		for all[n].Cause != "" {
			n = index[all[n].Cause]
		}
		return n
	}
	// The order of the kinds selects the nearest of several possible causes.
	kinds := []Key{
		StorageMissing, DataRewound, AdoptionPending, EngineDown, HostLost, HostDisk, NginxDown, DatabaseLocked, ConnectionsHigh, ServiceDown,
		HostCPU, Overloaded,
	}
	for _, kind := range kinds {
		for c, cause := range all {
			if cause.Key != kind {
				continue
			}
			// A condition has no start of its own until Find adds the recorded one.
			if since, recorded := recordedSince(v.Cluster, cause.Ref); recorded && cause.Since.IsZero() {
				cause.Since = since
			}
			for n, p := range all {
				if p.Cause == "" && v.explains(cause, p) && all[root(c)].Ref != p.Ref {
					all[n].Cause = cause.Ref
				}
			}
		}
	}
	for n := range all {
		if r := root(n); r != n {
			all[n].Cause, all[n].minDuration = all[r].Ref, max(all[n].minDuration, all[r].minDuration)
			all[n].Hint = symptomHint(all[n], all[r])
		}
	}
}

// symptomHint returns the hint for a problem whose cause is known. The network is not to blame for such a link.
func symptomHint(p, cause Problem) string {
	switch {
	case p.Key != LinkDown:
		return p.Hint
	case p.Project == cause.Project:
		return cause.Hint
	}
	// The cause's hint may name another project's services.
	return ""
}

// serviceOf returns the service that a subject belongs to, or "".
func (v View) serviceOf(subject string) string {
	name, ok := AboutService.Name(subject)
	if ok {
		return name
	}
	if instance, ok := AboutDatabase.Name(subject); ok {
		for i := range v.Cluster.Instances.Values() {
			if i.Name == instance {
				return i.Service
			}
		}
	}
	if name, ok = AboutBackups.Name(subject); ok {
		if _, defined := v.Cluster.Service(name); defined {
			return name
		}
	}
	return ""
}

// failing reports whether a kind of problem means that a service does not do its work.
func failing(k Key) bool {
	return slices.Contains([]Key{
		ServiceDown, ServiceIncomplete, CrashLoop, InstancesUnhealthy, InstancesAvoided, ErrorRatio, Latency, Overloaded,
		ActionPending, JobFailed,
	}, k)
}

// explains reports whether p is a likely symptom of cause.
func (v View) explains(cause, p Problem) bool {
	host, _ := AboutHost.Name(cause.Subject)
	p.Service = v.serviceBehind(p)
	switch cause.Key {
	case StorageMissing, AdoptionPending:
		return p.Service == cause.Service && failing(p.Key)
	case DataRewound:
		return p.Service == cause.Service && v.Cluster.HeldByRewind(p.Service) && (failing(p.Key) || p.Key == StandbyNotReady)
	case DatabaseLocked:
		stalled := slices.Contains([]Key{ErrorRatio, Latency, Overloaded, InstancesUnhealthy, ConnectionsHigh}, p.Key)
		return stalled && cause.Severity == state.SeverityError && p.Project == cause.Project && !predates(p, cmp.Or(cause.Since, v.Now))
	case ConnectionsHigh:
		affected := slices.Contains([]Key{ErrorRatio, InstancesAvoided, InstancesUnhealthy, DatabaseDown}, p.Key)
		return affected && cause.Severity == state.SeverityError && p.Project == cause.Project && !predates(p, cmp.Or(cause.Since, v.Now))
	case Overloaded:
		return p.Service == cause.Service && (p.Key == ErrorRatio || p.Key == Latency)
	case NginxDown:
		return (p.Key == NginxOutdated || p.Key == CannotSleep) && p.Subject == cause.Subject
	case HostLost:
		return v.followsLoss(p, cause, host)
	case HostCPU:
		return v.followsStarvation(p, cause, host)
	case HostDisk:
		const full = 0.99
		writes := v.definition(p.Service).Stateful && v.runsOn(p.Service, host)
		down := p.Key == ServiceDown || p.Key == DatabaseDown
		return v.Facts[host].Use.Disk >= full && writes && down && !predates(p, cause.Since)
	case EngineDown:
		affected := failing(p.Key) || p.Key == DatabaseDown || p.Key == LinkDown
		return affected && !predates(p, cause.Since) && v.runsOn(p.Service, host)
	case ServiceDown:
		if p.Service == cause.Service {
			return failing(p.Key) || slices.Contains([]Key{DatabaseDown, LinkDown, MetricUnknown, SlowStart}, p.Key)
		}
		depends := func(d state.Dependency) bool { return d.Service == cause.Service }
		return failing(p.Key) && !predates(p, cause.Since) && slices.ContainsFunc(v.definition(p.Service).DependsOn, depends)
	}
	return false
}

// followsLoss reports whether p is a likely symptom of the loss of a host, apart from the loss of its data.
func (v View) followsLoss(p, loss Problem, host string) bool {
	switch p.Key {
	case ServiceDown, ServiceIncomplete, ActionPending, JobFailed:
		// Only the instances that were lost with the host are missing because of it.
		coincides := cmp.Or(p.Since, v.Now).Sub(loss.Since).Abs() <= noticeLag
		unplaced := p.Since.IsZero() && v.Pending[p.Service] != ""
		return (coincides || unplaced) && v.runsOn(p.Service, host)
	case LinkDown, ErrorRatio, Latency:
		// Traffic leaves a lost host quickly, so a lasting failure has another cause.
		return v.Now.Sub(loss.Since) <= noticeLag && !predates(p, loss.Since) && v.runsOn(p.Service, host)
	case StandbyNotReady:
		pair, _ := v.Cluster.Pairs.Get(p.Service)
		if pair.PromotionFailed(v.Cluster) {
			// This needs an operator, and a symptom is shown without its hint.
			return false
		}
		return pair.Standby.Host == host || slices.Contains(v.failingOver(host), p.Service)
	case NginxOutdated:
		return p.Subject == loss.Subject
	}
	return false
}

// predates reports whether p started too long before another problem to follow from it.
func predates(p Problem, other time.Time) bool {
	return !p.Since.IsZero() && p.Since.Before(other.Add(-noticeLag))
}

// runsOn reports whether a host has an instance of a service, in any phase.
func (v View) runsOn(service, host string) bool {
	for i := range v.Cluster.Of(service) {
		if i.Host == host && i.Service == service {
			return true
		}
	}
	return false
}
