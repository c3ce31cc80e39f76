package compose

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// checkIdle returns the idle time of x-autoscale, which is 0 unless min is 0. It converts the bounds
// to those of an awake service, because the autoscaler never removes the last instance.
func checkIdle(r *report, p place, v *value, policy *autoscale.Policy, idle time.Duration) time.Duration {
	sleeps := policy.Min == 0
	policy.Min = max(1, policy.Min)
	for n, entry := range v.get("schedule").list() {
		if entry.get("min") == nil || policy.Schedule[n].Min > 0 {
			continue
		}
		if !sleeps {
			r.path(p.child("schedule", index(n), "min"), "0 is below the min of x-autoscale", "min: 0 in x-autoscale too")
		}
		// A scheduled bound of 0 is unset, and an entry needs a bound.
		policy.Schedule[n].Max = cmp.Or(policy.Schedule[n].Max, policy.Max)
	}
	switch field := v.get("idle"); {
	case field == nil && sleeps:
		return state.DefaultIdle
	case field != nil && !sleeps:
		// This is no error, because min may come from a variable or the scaling form.
		r.warn(p.child("idle"), "has no effect unless min is 0")
		return 0
	case field != nil && idle < state.MinIdle:
		r.at(p.child("idle"), field, field.written(), "a duration of at least "+state.MinIdle.String())
	}
	return idle
}

// checkSleep rejects min: 0 if a client could not wake the service, and a metric that could not be read.
func (b *builder) checkSleep(spec state.Spec) {
	callers := b.callersOfOwners(spec)
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		p := place{"services", name, "x-autoscale"}
		if problem := metricSourceProblem(spec, s); problem != "" {
			b.path(p.child("metric", "in"), problem, "another service that is always running")
		}
		if s.Idle == 0 {
			continue
		}
		switch caller := callers[name]; {
		case b.lacksIngress(s) && s.MetricIn() == "":
			b.path(p.child("min"), "nothing could wake the service", "x-ingress, a metric with command and in, or min: 1")
		case len(s.Container.Ports) > 0:
			b.path(p.child("min"), "a connection to a published port cannot wake the service", "no ports, or min: 1")
		case caller != "":
			b.path(p.child("min"), "service "+quote(caller)+" depends on "+quote(name)+" or connects to it by name, which cannot wake it",
				"connections through nginx (x-ingress.hosts or internal) without depends_on, or min: 1")
		}
	}
}

// metricSourceProblem returns why a metric cannot be read in the service that metric.in names, or "".
func metricSourceProblem(spec state.Spec, s state.Service) string {
	source, defined := spec.Services[s.MetricIn()]
	switch {
	case s.MetricIn() == "":
		return ""
	case !defined:
		return "service " + quote(s.MetricIn()) + " not found"
	case source.Name == s.Name:
		return quote(s.Name) + " is the service itself"
	case source.Once():
		return quote(source.Name) + " is a job"
	case source.Idle > 0 || spec.Services[source.SidecarOf()].Idle > 0:
		return quote(source.Name) + " may be asleep"
	}
	return ""
}

// callersOfOwners maps a service to the first other service that needs it or one of its sidecars, and cannot wake it.
func (b *builder) callersOfOwners(spec state.Spec) map[string]string {
	first := map[string]string{}
	for name, callers := range b.callers(spec) {
		owner := cmp.Or(spec.Services[name].SidecarOf(), name)
		for _, caller := range callers {
			depends := slices.ContainsFunc(spec.Services[caller].DependsOn, func(d state.Dependency) bool { return d.Service == name })
			wakesIt := spec.Services[name].IsInternal() && !depends
			if caller != owner && spec.Services[caller].SidecarOf() != owner && !wakesIt {
				first[owner] = min(caller, cmp.Or(first[owner], caller))
			}
		}
	}
	return first
}

// readIdleIgnore reads x-ingress.idle_ignore. It is no error on a site that never sleeps, because a
// preview of the same file may.
func readIdleIgnore(in *lbconfig.Ingress) shape {
	return func(r *report, p place, v *value) {
		in.IdleIgnore = &lbconfig.IdleIgnore{}
		rules{closed: true, known: table{
			"paths": {
				read: into(&in.IdleIgnore.Paths, readStrings), previews: true,
				doc: "paths whose `GET` and `HEAD` requests neither wake a sleeping site nor keep it awake; " +
					"a final `*` matches any rest",
			},
			"user_agents": {
				read: into(&in.IdleIgnore.UserAgents, readStrings), previews: true,
				doc: "parts of `User-Agent`, in any case, " +
					"whose `GET` and `HEAD` requests neither wake a sleeping site nor keep it awake",
			},
		}}.check(r, p, v)
	}
}
