package compose

import (
	"context"
	"slices"
	"strings"
)

// LoadBuilds is like [Load], but returns only the builds. It tolerates problems in other
// keys if the project lacks files or variables, because the cluster may have those.
func LoadBuilds(ctx context.Context, file string, opts Options) ([]Build, error) {
	data, opts, err := onDisk(file, opts)
	if err != nil {
		return nil, err
	}
	p, err := newParser(file, data, Gathering{Options: opts})
	if err != nil {
		return nil, err
	}
	p.run(ctx)
	if len(p.builds) == 0 || !p.incomplete() || slices.ContainsFunc(p.errs, p.affectsBuilds) {
		if err := p.err(); err != nil {
			return nil, err
		}
	}
	return p.builds, nil
}

// affectsBuilds reports whether a problem may change what is built, or its name.
func (p *parser) affectsBuilds(e *Error) bool {
	within := func(key string) bool {
		return e.Key == key || strings.HasPrefix(e.Key, key+".") || strings.HasPrefix(e.Key, key+"[")
	}
	services := p.root.get("services")
	return e.Key == "name" || slices.ContainsFunc(services.names, func(name string) bool {
		at := place{"services", name}
		return within(at.child("extends").String()) ||
			services.get(name).get("build") != nil && (within(at.child("build").String()) || within(at.child("image").String()))
	})
}
