package state

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A rollback gives clients the last definition that works with the data in use. A service that cannot go back
// stays as it is, and the others go back without it.

// PartialRollbackError is the error for a rollback that is possible only if some services stay as they are.
type PartialRollbackError struct {
	// Stays is the value for RollBack.Stays.
	Stays map[string]string
	// ChangesOthers reports whether any service is left to roll back.
	ChangesOthers bool
	// Err is the first obstacle of the complete rollback.
	Err error
}

func (e *PartialRollbackError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *PartialRollbackError) Unwrap() error { return e.Err }

// MayStay reports whether the rest of a project can return to an earlier spec without a service. That requires
// that the service works, and that the earlier code can use it. The service must not be what clients need back.
func (c Cluster) MayStay(earlier Spec, service string) bool {
	s, defined := c.Spec.Services[service]
	old, existed := earlier.Services[service]
	if !defined || !existed || !c.Supports(stateformat.Throughput) || s.SidecarOf() != "" || old.SidecarOf() != "" {
		return false
	}
	scale, _ := c.Scales.Get(service)
	works := c.Working(service) > 0 || scale.Wanted() == 0 || s.Scheduled()
	hasFailed := c.Rollout.Failed[service] > 0
	servesClients := s.Ingress != nil || old.Ingress != nil || (!s.Stateful && c.Spec.AnswersRequests(service))
	return works && !hasFailed && !servesClients && !ChangesLogin(earlier, c.Spec, service)
}

// WithStaying returns next with the active definitions of some services. stays maps each of them to the reason.
func (c Cluster) WithStaying(next Spec, stays map[string]string) Spec {
	if len(stays) == 0 {
		return next
	}
	next.Services = maps.Clone(next.Services)
	reasons := map[string]string{}
	maps.Copy(reasons, next.Stays)
	for _, name := range slices.Sorted(maps.Keys(stays)) {
		s := c.Spec.Services[name]
		s.DependsOn = slices.DeleteFunc(slices.Clone(s.DependsOn), func(d Dependency) bool {
			_, defined := next.Services[d.Service]
			return !defined
		})
		next.Services[name], reasons[name] = s, stays[name]
		next.Hash = mix(next.Hash, s.Hash)
		next.Networks = withUsed(next.Networks, c.Spec.Networks, func(n Network) (string, bool) {
			return n.Name, slices.ContainsFunc(s.Container.Networks, func(a Attachment) bool { return a.Network == n.Name })
		})
		next.Volumes = withUsed(next.Volumes, c.Spec.Volumes, func(v Volume) (string, bool) {
			return v.Name, s.Container.mountsExactly(Mount{Type: "volume", Source: v.Name})
		})
	}
	next.Stays = reasons
	return next
}

// withUsed returns own with the resources of other that are used and that own lacks. identify returns a
// resource's name in Docker.
func withUsed[R Network | Volume](own, other map[string]R, identify func(R) (name string, isUsed bool)) map[string]R {
	all, names := map[string]R{}, map[string]bool{}
	for key, r := range own {
		name, _ := identify(r)
		all[key], names[name] = r, true
	}
	for key, r := range other {
		if name, isUsed := identify(r); isUsed && !names[name] {
			if _, isTaken := all[key]; isTaken {
				key = name
			}
			all[key] = r
		}
	}
	return all
}

// ChangesServices reports whether next adds, changes or removes a service of the active spec.
func (c Cluster) ChangesServices(next Spec) bool {
	d := difference(c.Spec, c.WithStorage(next))
	return len(d.Added)+len(d.Changed)+len(d.Removed) > 0
}

// withStayingStorage returns the spec of an automatic rollback that leaves services with their storage. If that
// is impossible or leaves nothing to roll back, it returns to.
func (c Cluster) withStayingStorage(to Spec) Spec {
	stays := map[string]string{}
	for _, change := range c.storageLostBy(to) {
		if !c.MayStay(to, change.From.Service) {
			return to
		}
		stays[change.From.Service] = change.String()
	}
	if partial := c.WithStaying(to, stays); c.ChangesServices(partial) {
		return partial
	}
	return to
}

// hasFilesOfStaying reports whether a revision stores a file that a service mounts since it has stayed.
func (c Cluster) hasFilesOfStaying(r Release) bool {
	good, _ := c.Releases.Get(ReleaseKey(c.Rollout.Good))
	for _, spec := range []Spec{c.Spec, good.Spec} {
		for name := range spec.Stays {
			_, hasStayed := r.Spec.Stays[name]
			if s := spec.Services[name]; !hasStayed && r.Spec.Services[name].Hash == s.Hash {
				return true
			}
		}
	}
	return false
}

// ChangesLogin reports whether a service seems to need other credentials or connection settings from its clients in two specs.
func ChangesLogin(a, b Spec, service string) bool {
	return !slices.Equal(a.loginOf(service), b.loginOf(service))
}

var loginSetting = regexp.MustCompile(`(?i)pass|secret|auth|acl|user|port\b|tls|ssl|socket|bind|listen`)

// loginOf returns the variables, flags, lines of files and secrets of a service whose names suggest a login.
func (s Spec) loginOf(service string) (settings []string) {
	k := s.Services[service].Container
	add := func(name, value string) {
		if loginSetting.MatchString(name) {
			settings = append(settings, name+"="+value)
		}
	}
	addFile := func(path, text, id string) {
		add(path, cmp.Or(id, text))
		for line := range strings.Lines(text) {
			if name, value, _ := strings.Cut(strings.TrimSpace(line), " "); !strings.HasPrefix(name, "#") {
				add(name, value)
			}
		}
	}
	for _, variable := range k.Environment {
		name, value, _ := strings.Cut(variable, "=")
		add(name, value)
		if strings.Contains(value, "--requirepass") {
			add("requirepass", value)
		}
	}
	words := strings.Fields(strings.Join(slices.Concat(k.Entrypoint, k.Command), " "))
	for n, word := range words {
		if name, value, hasValue := strings.Cut(word, "="); hasValue {
			add(name, value)
		} else if strings.HasPrefix(word, "-") && n+1 < len(words) {
			add(word, words[n+1])
		}
	}
	for _, f := range k.Files {
		addFile(f.Path, f.Text, "")
	}
	for _, m := range k.Mounts {
		for _, f := range s.Inputs.orZero().Files {
			if m.Copy.ID != "" && m.Copy.ID == f.ID {
				addFile(m.Target, string(f.Data), f.ID)
			}
		}
	}
	slices.Sort(settings)
	return slices.Compact(settings)
}
