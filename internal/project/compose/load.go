package compose

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
)

// load passes the tree, minus the parts with problems, to docker compose's
// loader. If the loader finds a problem that the shapes missed or that a
// removal caused, load drops the enclosing service and retries. It returns nil
// if that does not help.
func (r *report) load(ctx context.Context, tree *value, name, dir string, env variables) *types.Project {
	out := maps.Clone(r.bad)
	if out == nil {
		out = map[string]bool{}
	}
	for {
		project, err := r.loadWithout(ctx, tree, out, name, dir, env)
		if err == nil {
			return project
		}
		p := r.loaderError(err)
		if len(p) < 2 || out[p[:2].String()] {
			return nil
		}
		out[p[:2].String()] = true
	}
}

func (r *report) loadWithout(ctx context.Context, tree *value, out map[string]bool, name, dir string, env variables) (project *types.Project, err error) {
	dict, ok := tree.plain(nil, func(p place) bool { return out[p.String()] || unneeded(p) }).(map[string]any)
	if !ok {
		return nil, errors.New("the file is not a mapping")
	}
	details := types.ConfigDetails{
		WorkingDir:  dir,
		ConfigFiles: []types.ConfigFile{{Filename: r.file, Config: dict}},
		Environment: types.Mapping(env),
	}
	err = guard(func() (err error) {
		project, err = loader.LoadWithContext(ctx, details, func(o *loader.Options) {
			o.SetProjectName(name, true)
			o.Profiles = slices.Sorted(maps.Keys(profiles(env)))
			o.SkipInclude = true
			// These steps would read files or stop at the first problem.
			o.SkipResolveEnvironment = true
			o.SkipResolveLabels = true
			o.SkipConsistencyCheck = true
			// Values are already interpolated, but the per-key type casts are
			// still needed.
			o.Interpolate.Substitute = func(s string, _ template.Mapping) (string, error) { return s, nil }
		})
		return err
	})
	return project, err
}

// unneeded reports whether the key at p can be hidden from docker compose's
// loader.
func unneeded(p place) bool {
	last := p[len(p)-1]
	switch {
	case len(p) == 1:
		return last == "version" || last == "name" || strings.HasPrefix(last, "x-")
	case len(p) == 3 && p[0] == "services":
		return last == "build" || strings.HasPrefix(last, "x-")
	}
	return false
}

var keyPattern = regexp.MustCompile(`(?:services|networks|volumes|secrets|configs)(?:\.[A-Za-z0-9_-]+|\[[0-9]+\])+`)

var (
	// bracketedKey matches a key as the loader's decoder writes it: 'services[web].command'.
	bracketedKey = regexp.MustCompile(`^decoding failed[^']*'(\w+)\[([\w-]+)\]([^']*)'`)
	// patternMismatch matches the escaped value that the schema's validator quotes.
	patternMismatch = regexp.MustCompile(`'.*' does not match pattern`)
)

// loaderError reports a loader error at the most specific place it names,
// unless it follows from a problem already reported.
func (r *report) loaderError(err error) place {
	text := strings.TrimPrefix(clean(err.Error()), "validating "+r.file+": ")
	text = bracketedKey.ReplaceAllString(r.root.withoutKeyValues(text), "$1.$2$3:")
	text = patternMismatch.ReplaceAllString(text, "does not match pattern")
	p := place{"services"}
	if key := keyPattern.FindString(text); key != "" {
		p = split(key)
		text = strings.TrimLeft(strings.Replace(text, key, "", 1), ": ")
	}
	if len(r.errs) == 0 || !r.isBad(p) {
		v := r.root.closest(p)
		r.add(p, r.root.position(p), v.withoutScalars(conceal(p, v, text)), "")
	}
	return p
}

// guard converts a library panic to an error, so that an operator's file cannot
// crash the daemon.
func guard(f func() error) (err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the parser failed: %v", p)
		}
	}()
	return f()
}
