package state

import (
	"net/url"
	"slices"
	"strings"
)

// This file derives the order in which instances stop from depends_on.

// DependencyDefinition returns the active definition of a service, or else the last one that a retained release has.
func DependencyDefinition(c Cluster, service string) Service {
	s, defined := c.Service(service)
	if defined {
		return s
	}
	for r := range c.For(service).Releases.Values() {
		if old, ok := r.Spec.Services[service]; ok {
			s = old
		}
	}
	return s
}

// DependencyDefinitionOf returns the definition that an instance runs, or else the Definition of its service.
func DependencyDefinitionOf(c Cluster, i Instance) Service {
	if own, known := c.OwnDefinition(i); known {
		return own
	}
	return DependencyDefinition(c, i.Service)
}

// DependsOn reports whether an instance needs a service until the instance has stopped. The dependency may be
// indirect, as it is if a worker lists only the migration of its database.
func DependsOn(c Cluster, i Instance, service string) bool {
	own := DependencyDefinitionOf(c, i)
	// A sidecar stops after its owner, even if it depends on the owner.
	if i.Service == service || own.SidecarOf() == service {
		return false
	}
	var found []string
	for n, next := 0, own.DependsOn; ; n++ {
		for _, d := range next {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
		if n == len(found) {
			return slices.Contains(found, service)
		}
		next = DependencyDefinition(c, found[n]).DependsOn
	}
}

// RefersTo reports whether a service depends on a database, or has its host name in a variable.
func RefersTo(spec Spec, service, database string) bool {
	s := spec.Services[service]
	host := Unqualify(spec.Services[database].Project, database)
	for _, dependency := range s.DependsOn {
		if dependency.Service == database {
			return true
		}
	}
	for _, external := range spec.Databases {
		if name := (&url.URL{Host: external.Address}).Hostname(); name != "" && external.Name == database {
			host = name
		}
	}
	separates := func(r rune) bool { return strings.ContainsRune("=@:/;,? ", r) }
	return slices.ContainsFunc(s.Container.Environment, func(variable string) bool {
		return slices.Contains(strings.FieldsFunc(variable, separates), host)
	})
}
