package plan

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// nginx sees no response of a service that is called by name, so the sites in front of it are its witnesses. A caller
// may keep its connections until the old instances stop, and only then do the new instances get its requests.

// Behind is behind for other packages.
func Behind(spec state.Spec, service string) []string { return behind(spec, service) }

// behind returns the services that a site's responses may depend on: its dependencies, and the services that any of
// them may call by name.
func behind(spec state.Spec, site string) []string {
	found := []string{site}
	add := func(name string) {
		if !slices.Contains(found, name) {
			found = append(found, name)
		}
	}
	names := sortedNames(spec.Services)
	for n := 0; n < len(found); n++ {
		caller := spec.Services[found[n]]
		for _, d := range caller.DependsOn {
			add(d.Service)
		}
		for _, name := range names {
			if mayCall(caller, spec.Services[name]) {
				add(name)
			}
		}
	}
	return found[1:]
}

// mayCall reports whether a service shares a network with a backend that is internal or has expose, or whose address
// is in one of the service's variables.
func mayCall(caller, backend state.Service) bool {
	if !isBackend(backend) || caller.Stateful || caller.Once() {
		return false
	}
	expectsCalls := backend.IsInternal() || len(backend.Container.Expose) > 0
	return slices.ContainsFunc(named(backend), func(a state.Attachment) bool {
		isShared := slices.ContainsFunc(caller.Container.Networks, func(own state.Attachment) bool { return own.Network == a.Network })
		return isShared && (expectsCalls || hasAddress(caller.Container.Environment, a.Aliases))
	})
}

// isBackend reports whether a service is stateless, and gets its requests only or also from other services.
func isBackend(s state.Service) bool {
	return (s.Ingress == nil || s.IsInternal()) && !s.Stateful && !s.Once() && s.SidecarOf() == ""
}

// pinsCallers reports whether a backend's callers stay with its old instances in the release, until these stop.
func pinsCallers(c state.Cluster, s state.Service) bool {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	return isBackend(s) && !(s.IsInternal() && good.Spec.Services[s.Name].IsInternal())
}

// hasAddress reports whether a variable has a URL or an address with one of the host names.
func hasAddress(variables, hosts []string) bool {
	return slices.ContainsFunc(variables, func(variable string) bool {
		_, value, _ := strings.Cut(variable, "=")
		_, address, isURL := strings.Cut(value, "://")
		address, _, _ = strings.Cut(cmp.Or(address, value), "/")
		host, _, hasPort := strings.Cut(address[strings.LastIndex(address, "@")+1:], ":")
		return (isURL || hasPort) && slices.Contains(hosts, host)
	})
}

// callersMovedAt returns when the last old instance of a backend has stopped in the release, or by when it will have
// lost its connections. It is zero for any other service.
func callersMovedAt(c state.Cluster, s state.Service) (at time.Time) {
	if !pinsCallers(c, s) {
		return at
	}
	for i := range c.Replicas(s.Name) {
		if i.Phase == state.Draining && i.Revision != s.Hash && !c.OnLostHost(i) {
			// A server that stops slowly closes its idle connections first.
			own := definitionOf(c, i)
			at = later(at, i.PhaseAt.Add(cmp.Or(own.Drain, state.DefaultDrain)+min(own.GracePeriod(), state.DefaultStopGrace)))
		}
	}
	for e := range c.Events.Values() {
		hasStopped := e.Kind == state.EventInstanceGone || e.Kind == state.EventInstanceKilled
		if hasStopped && e.Service == s.Name && e.At.After(c.Rollout.Began) {
			at = later(at, e.At)
		}
	}
	return at
}

// witnessedAt returns when the sites in front of a backend will have used its new instances for the monitor period. It
// is zero if the release does not judge the service by any site's responses.
func (r *round) witnessedAt(s state.Service) time.Time {
	c := r.Cluster
	good, isKnown := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	if !isKnown || c.Rollout.Back || !pinsCallers(c, s) || !isJudged(c, s, good.Spec) {
		return time.Time{}
	}
	for name, site := range c.Spec.Services {
		isWitness := site.Ingress != nil && !site.Ingress.Health.IgnoreErrors && len(r.Responses[name]) > 0
		if isWitness && slices.Contains(behind(c.Spec, name), s.Name) {
			return callersMovedAt(c, s).Add(cmp.Or(s.Update.Monitor, state.DefaultMonitor))
		}
	}
	return time.Time{}
}
