// Package kubernetes converts a compose project to Kubernetes manifests, and
// lists the settings that have no equivalent. It does no I/O.
//
// Manifests are built as plain trees, because the Kubernetes API types would add
// several megabytes to the binary. The tests decode them with those types.
package kubernetes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// Options configures a conversion.
type Options struct {
	// IncludeSecrets writes Secrets and the values of all variables.
	IncludeSecrets bool
	// Public lists the variables whose values are not secret.
	Public []string
	// Files maps the paths that SecretFiles returns to their contents. It is
	// needed only with IncludeSecrets.
	Files map[string]string
	// IsFile reports whether a host path exists and is not a directory. It may be
	// nil.
	IsFile func(path string) bool
	// IngressClass is the class of all Ingresses, or "" for the cluster's default.
	IngressClass string
	// Issuer is the name of the cert-manager ClusterIssuer.
	Issuer string
	// StorageSize is the size of each PersistentVolumeClaim, such as "10Gi".
	StorageSize string
}

// Note describes a setting that was not converted, or that needs attention.
// Notes never contain the values of settings.
type Note struct {
	// Key is the setting's path in the compose file.
	Key  string `json:"key"`
	Text string `json:"text"`
}

// Export is the result of a conversion.
type Export struct {
	// Objects is in the order in which the objects should be applied.
	Objects []Object `json:"objects"`
	// Notes is sorted by key.
	Notes []Note `json:"notes"`
}

// converter holds the state of a conversion.
type converter struct {
	Options
	*compose.Project
	Export
	// names holds the names of workloads and Services, and claims the names of
	// PersistentVolumeClaims.
	names, claims names
}

// service is the conversion of one service.
type service struct {
	*converter
	state.Service
	// name is the name of the service's objects.
	name string
	// secret holds the entries of the service's Secret, and env the container's
	// variables.
	secret map[string]string
	env    []Object
}

// Convert returns the manifests for a project.
func Convert(p *compose.Project, o Options) Export {
	c := &converter{Options: o, Project: p, Objects: []Object{}, Notes: []Note{}, names: names{}, claims: names{}}
	all := slices.Sorted(maps.Keys(p.Spec.Services))
	// Services whose names are valid keep them.
	for _, name := range all {
		if label(name) == name {
			c.names.of(name, name)
		}
	}
	for _, name := range all {
		s := &service{converter: c, Service: p.Spec.Services[name], name: c.names.of(name, name), secret: map[string]string{}}
		s.convert()
	}
	c.listUnconverted()
	c.listUnhandled()
	for _, b := range p.Builds {
		c.note("services."+b.Service+".build", "Kubernetes does not build images; push the image to a registry")
	}
	slices.SortFunc(c.Notes, func(a, b Note) int { return cmp.Or(cmp.Compare(a.Key, b.Key), cmp.Compare(a.Text, b.Text)) })
	c.Notes = slices.Compact(c.Notes)
	return c.Export
}

func (s *service) convert() {
	if s.name != s.Name {
		s.note("", "renamed to %s, because Kubernetes does not allow the name; update its clients", s.name)
	}
	pod := s.pod()
	s.addSecret()
	s.addWorkload(pod)
	s.addServices()
	s.addIngress()
	s.addAutoscaler()
}

func (c *converter) note(key, format string, args ...any) {
	c.Notes = append(c.Notes, Note{key, fmt.Sprintf(format, args...)})
}

// note adds a note about one of the service's keys, or about the service if key
// is empty.
func (s *service) note(key, format string, args ...any) {
	if key != "" {
		key = "." + key
	}
	s.converter.note("services."+s.Name+key, format, args...)
}

// add appends an object to the result.
func (c *converter) add(apiVersion, kind string, metadata, body Object) {
	c.Objects = append(c.Objects, append(obj("apiVersion", apiVersion, "kind", kind, "metadata", metadata), body...))
}

// nameLabel is the label that selects a service's pods.
const nameLabel = "app.kubernetes.io/name"

func (s *service) labels() Object { return obj(nameLabel, s.name) }

func (s *service) selector() Object { return obj("matchLabels", s.labels()) }

func (s *service) metadata() Object { return obj("name", s.name, "labels", s.labels()) }
