package problems

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// attribute fills in the ID, the service and the cause of each problem. A cause is
// always a problem in all that has no cause itself.
func (v View) attribute(all []Problem) {
	index := map[string]int{}
	for n := range all {
		p := &all[n]
		p.Ref, p.Cause = p.ID(), ""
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
	for _, kind := range []Key{StorageMissing, DataRewound, AdoptionPending, EngineDown, HostLost, NginxDown, DatabaseLocked, ServiceDown, Overloaded} {
		for c, cause := range all {
			if cause.Key != kind {
				continue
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
		}
	}
}

// serviceOf returns the service that a subject belongs to, or "".
func (v View) serviceOf(subject string) string {
	name, ok := strings.CutPrefix(subject, "service ")
	if ok {
		return name
	}
	if instance, ok := strings.CutPrefix(subject, "database "); ok {
		for i := range v.Cluster.Instances.Values() {
			if i.Name == instance {
				return i.Service
			}
		}
	}
	if name, ok = strings.CutPrefix(subject, "backups of "); ok {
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
	host := strings.TrimPrefix(cause.Subject, "host ")
	switch cause.Key {
	case StorageMissing, AdoptionPending:
		return p.Service == cause.Service && failing(p.Key)
	case DataRewound:
		return p.Service == cause.Service && v.Cluster.HeldByRewind(p.Service) && (failing(p.Key) || p.Key == StandbyNotReady)
	case DatabaseLocked:
		stalled := slices.Contains([]Key{ErrorRatio, Latency, Overloaded, InstancesUnhealthy, ConnectionsHigh}, p.Key)
		return stalled && cause.Severity == state.SeverityError && p.Project == cause.Project && !predates(p, cmp.Or(cause.Since, v.Now))
	case Overloaded:
		return p.Service == cause.Service && (p.Key == ErrorRatio || p.Key == Latency)
	case NginxDown:
		return (p.Key == NginxOutdated || p.Key == CannotSleep) && p.Subject == cause.Subject
	case HostLost:
		// Only the instances that were lost with the host are missing because of it.
		started := cmp.Or(p.Since, v.Now)
		recent := started.Sub(cause.Since).Abs() <= noticeLag || p.Since.IsZero() && v.Pending[p.Service] != ""
		return slices.Contains([]Key{ServiceDown, ServiceIncomplete, ActionPending, JobFailed}, p.Key) && recent && v.runsOn(p.Service, host)
	case EngineDown:
		return (failing(p.Key) || p.Key == DatabaseDown) && !predates(p, cause.Since) && v.runsOn(p.Service, host)
	case ServiceDown:
		if p.Service == cause.Service {
			return failing(p.Key) || slices.Contains([]Key{DatabaseDown, LinkDown, MetricUnknown, SlowStart}, p.Key)
		}
		depends := func(d state.Dependency) bool { return d.Service == cause.Service }
		return failing(p.Key) && !predates(p, cause.Since) && slices.ContainsFunc(v.definition(p.Service).DependsOn, depends)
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
