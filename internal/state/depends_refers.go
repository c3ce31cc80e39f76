package state

import (
	"net/url"
	"slices"
	"strings"
)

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
