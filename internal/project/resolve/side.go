package resolve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// Side resolves the compose files of a side project. Its files and variables come from the client or
// from its own active revision. The daemon's environment and overrides do not apply.
type Side struct {
	// own is the side project's directory, which follows no revision and has no edits.
	main, own *Host
}

// Side returns the resolver for a side project. restricted is as in compose.Side.
func (h *Host) Side(p state.Project, restricted bool) Side {
	dir := h.sideDir(p.Name)
	return Side{main: h, own: &Host{
		file: compose.File{Path: filepath.Join(dir, filepath.Base(h.file.Path))}, dir: dir,
		Survey: h.Survey, side: compose.Side{Name: p.Name, Preview: p.IsPreview(), Restricted: restricted},
		// Equal files have different IDs in each project, so that projects share no copies.
		secret: func(ctx context.Context) ([]byte, error) {
			key, err := h.secret(ctx)
			return slices.Concat(key, []byte(p.Name)), err
		},
	}}
}

// Resolve resolves a deployed compose file in the view c of the project. The bundle may be nil.
func (s Side) Resolve(ctx context.Context, c state.Cluster, text []byte, b *state.Bundle) (state.Spec, []string, error) {
	if s.own.side.Preview {
		s.own.side.Declared, _ = c.Declaration()
	}
	fence := s.fence(c)
	from := s.revisionSources(c.Spec)
	from.visible = fence.visible
	from.replaces = &c.Spec
	from.checkUnset = keepsValues(c, b)
	identify, err := s.own.identifier(ctx)
	if err != nil {
		return state.Spec{}, nil, err
	}
	t := s.own.newTracer(c, record{}, from.files, b, identify)
	if b != nil {
		if err := cmp.Or(fence.checkBundle(*b), s.addBundle(&from, *b)); err != nil {
			return state.Spec{}, nil, err
		}
	}
	spec, warnings, consulted, err := s.own.gather(ctx, text, from)
	if err != nil {
		return spec, nil, errors.Join(err, fence.explain(from.files, consulted))
	}
	switch side := s.own.side; {
	case !side.Preview && len(c.Spec.Services) == 0 && spec.Previews.Matches(side.Name):
		// Production has not deployed the declaration yet, or has rolled it back.
		return spec, nil, fmt.Errorf("the file declares %s as a preview, but no active revision does, so it would be permanent; "+
			"first deploy x-supervisor.previews in the project that it copies, or add --expire", side.Name)
	case !side.Restricted:
		warnings = append(warnings, s.hostPathWarnings(spec)...)
	case !reflect.DeepEqual(spec.Previews, c.Spec.Previews):
		warnings = append(warnings, "x-supervisor.previews: ignored: a token that is limited to projects cannot change the declaration")
		spec.Previews = c.Spec.Previews
		if spec, err = compose.Rehash(spec); err != nil {
			return spec, nil, err
		}
	}
	if b != nil {
		notes, err := s.own.unsent(*b, *spec.Inputs)
		if err != nil {
			return spec, nil, err
		}
		warnings = append(warnings, notes...)
	}
	if err := cmp.Or(fence.check(compose.HostPaths(spec)), s.checkIncludes(spec), s.checkAccessRules(c, spec)); err != nil {
		return spec, warnings, err
	}
	notes, err := s.checkSecrets(c, spec, b)
	if err != nil {
		return spec, nil, err
	}
	undelivered, err := s.own.keepData(ctx, c, b, spec.Inputs)
	if err != nil {
		return spec, nil, err
	}
	return spec, slices.Concat(warnings, notes, undelivered), t.trace(spec.Inputs)
}

// WithImages is as in Host. If the Side is restricted, the entire revision must pass the restrictions.
func (s Side) WithImages(ctx context.Context, c state.Cluster, text []byte, images map[string]string) (state.Spec, error) {
	parsed, _, err := s.Resolve(ctx, c, text, nil)
	if err != nil {
		return state.Spec{}, err
	}
	if s.own.side.Restricted {
		// Only the parsed spec has been checked.
		return parsed, nil
	}
	return withImages(c.Spec, parsed, images)
}

// TraceKeys is as in Host.
func (s Side) TraceKeys(ctx context.Context, c state.Cluster, spec state.Spec, b *state.Bundle, flagged map[string]string) (state.Spec, error) {
	return s.own.TraceKeys(ctx, c, spec, b, flagged)
}

// Finish is as in Host.
func (s Side) Finish(c state.Cluster, spec state.Spec) state.Spec { return s.own.Finish(c, spec) }

// revisionSources returns the files and variables of a spec.
func (s Side) revisionSources(spec state.Spec) sources {
	from := sources{files: view{}, environ: map[string]string{}}
	from.directories = func(path string) bool { return from.files[path] != nil && !isWritable(spec, path) }
	if spec.Inputs == nil {
		return from
	}
	from.overrides = spec.Inputs.Overrides
	for _, d := range spec.Inputs.Directories {
		s.putDirectory(from.files, d.BundleFile)
	}
	for _, f := range spec.Inputs.Files {
		from.files[s.own.path(f.Name)] = &f.BundleFile
	}
	for _, v := range spec.Inputs.Variables {
		if v.Origin == state.OriginProcess {
			from.environ[v.Name] = v.Value
		}
	}
	return from
}

func (s Side) putDirectory(v view, d state.BundleFile) {
	d.Mode |= uint32(fs.ModeDir) | opaque
	v[s.own.path(d.Name)] = &d
}

// addBundle adds a client's files and variables. A client's directory replaces the stored directory
// entirely, even if it has become too large to send.
func (s Side) addBundle(to *sources, b state.Bundle) error {
	if slices.ContainsFunc(b.Files, func(f state.BundleFile) bool { return f.Name == ".env" }) {
		delete(to.files, s.own.path(compose.OriginalDotEnv))
	}
	if k := b.Checkout; k != nil {
		for name, content := range k.Mounts {
			maps.DeleteFunc(to.files, func(path string, _ *state.BundleFile) bool {
				return content != state.FingerprintMissing && within(path, s.own.path(name))
			})
		}
		for _, d := range k.Directories {
			if err := checkFile(d); err != nil {
				return err
			}
			s.putDirectory(to.files, d)
		}
	}
	return s.own.addBundle(to, b, state.Spec{}, record{})
}

// hostPathWarnings names the host paths that a project uses outside of its directory.
func (s Side) hostPathWarnings(spec state.Spec) (warnings []string) {
	for _, m := range bindMounts(spec) {
		if m.Copy.ID == "" && !within(m.Source, s.own.dir) {
			warnings = append(warnings, m.Source+" is a host path outside the project's directory, "+
				"so it is not private to the project and is not removed with it")
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}
