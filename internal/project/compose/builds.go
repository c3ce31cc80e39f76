package compose

import (
	"cmp"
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
	p.usage.gathering = false
	p.run(ctx)
	if len(p.builds) == 0 || !p.incomplete() || slices.ContainsFunc(p.errs, p.affectsBuilds) {
		if err := p.err(); err != nil {
			return nil, err
		}
	}
	if err := p.markSensitive(ctx, opts); err != nil {
		return nil, err
	}
	return p.builds, nil
}

// affectsBuilds reports whether a problem may change what is built, or its name.
func (p *parser) affectsBuilds(e *Error) bool {
	keys := []place{{"name"}}
	services := p.root.get("services")
	for _, name := range services.names {
		keys = append(keys, place{"services", name, "extends"})
		build := services.get(name).get("build")
		if build == nil {
			continue
		}
		keys = append(keys, place{"services", name, "build"}, place{"services", name, "image"})
		for _, secret := range build.get("secrets").list() {
			keys = append(keys, place{"secrets", cmp.Or(secret.get("source"), secret).text})
		}
	}
	return slices.ContainsFunc(keys, func(key place) bool {
		rest, ok := strings.CutPrefix(e.Key, key.String())
		return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
	})
}
