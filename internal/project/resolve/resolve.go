package resolve

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	textfile "github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

// sources is what a compose file is resolved with.
type sources struct {
	files view
	// environ and defaults are as in compose.Gathering.
	environ, defaults map[string]string
	// overrides come from a client. The daemon's overrides are applied after them.
	overrides []string
	// directories and expected are as in compose.Gathering.
	directories, expected func(path string) bool
	// visible reports whether a path that files lacks may be read on this host. If it is nil, all may.
	visible func(path string) bool
	// replaces is the active spec if the result is a new revision, whose key files must be usable.
	replaces *state.Spec
	// checkUnset rejects a spec for the variables that it lacks. It may be nil.
	checkUnset func(spec state.Spec, unset compose.Unset) error
}

// identifier returns the function that computes the IDs of files and variables.
func (h *Host) identifier(ctx context.Context) (func(content []byte) string, error) {
	key, err := h.secret(ctx)
	if err != nil {
		return nil, keyError{err}
	}
	return func(content []byte) string {
		mac := hmac.New(sha256.New, key)
		mac.Write(content)
		return hex.EncodeToString(mac.Sum(nil)[:16])
	}, nil
}

// gather resolves a compose file as if it were stored at the daemon's path. Relative paths
// therefore mean the same wherever a deploy comes from, and data stays in place.
func (h *Host) gather(ctx context.Context, text []byte, s sources) (spec state.Spec, warnings, consulted []string, err error) {
	g := compose.Gathering{
		Environ: pairsOf(s.environ), Dir: h.dir, FS: s.files, Side: h.side,
		Defaults: pairsOf(s.defaults), Directories: s.directories, Expected: s.expected,
	}
	if active := s.replaces; active != nil {
		g.CheckKeys, g.Deployed = true, func(path string, content []byte) bool {
			f, stored := active.Inputs.File(h.name(path))
			// A revision without inputs has no record of the files that it used.
			return (stored && bytes.Equal(f.Data, content)) || (active.Inputs == nil && len(active.Services) > 0)
		}
	}
	if s.visible != nil {
		g.FS = fencedView{s.files, s.visible}
	}
	if g.Identify, err = h.identifier(ctx); err != nil {
		return spec, nil, nil, err
	}
	for _, name := range slices.Concat(s.overrides, h.file.Overrides) {
		if path := h.path(name); !slices.Contains(g.Overrides, path) {
			g.Overrides = append(g.Overrides, path)
		}
	}
	// Another file may extend a service of the main file.
	s.files[h.file.Path] = &state.BundleFile{Name: h.file.Path, Data: text}
	p, consulted, err := compose.Gather(ctx, h.file.Path, text, g)
	if err != nil {
		return spec, nil, consulted, err
	}
	if s.checkUnset != nil {
		if err := s.checkUnset(p.Spec, p.Unset); err != nil {
			return spec, nil, consulted, err
		}
	}
	for _, w := range p.Warnings {
		warnings = append(warnings, w.String())
	}
	p.Spec.Inputs.Overrides = s.overrides
	p.Spec.Inputs.Files = slices.DeleteFunc(p.Spec.Inputs.Files, func(f state.InputFile) bool { return h.path(f.Name) == h.file.Path })
	return p.Spec, warnings, consulted, nil
}

// keyError reports that a project cannot be resolved yet, because this host lacks the
// cluster's key.
type keyError struct{ err error }

func (e keyError) Error() string { return "get the cluster's key: " + e.err.Error() }

// Unwrap returns the cause.
func (e keyError) Unwrap() error { return e.err }

// Temporary reports that the project itself is not at fault.
func (keyError) Temporary() bool { return true }

// hostSources returns the active revision's files and variables, with this host's edits.
func (h *Host) hostSources(spec state.Spec, r record) sources {
	s := sources{files: h.editedView(spec, r), environ: variablesOf(h.file.Environ), replaces: &spec}
	if spec.Inputs == nil {
		return s
	}
	s.overrides = spec.Inputs.Overrides
	before, _ := spec.Inputs.File(".env")
	was := dotEnvOf(before.Data)
	is := map[string]string{}
	if f := s.files[h.path(".env")]; f != nil {
		is = dotEnvOf(f.Data)
	} else if _, hidden := s.files[h.path(".env")]; !hidden {
		is = dotEnvOf(readDisk(h.path(".env")).data)
	}
	now := h.newRecord(spec)
	for _, v := range spec.Inputs.Variables {
		switch {
		case r.Revision == spec.Revision && now.Environ[v.Name] != r.Environ[v.Name]:
			// The daemon was restarted with another value.
		case v.Origin == state.OriginFile:
			delete(s.environ, v.Name)
		case was[v.Name] == is[v.Name]:
			// The value of a client's shell lasts until it is edited in .env.
			s.environ[v.Name] = v.Value
		}
	}
	return s
}

// assignment matches a line of an env file that sets a variable.
var assignment = regexp.MustCompile(`(?m)^\s*(?:export\s+)?(\w+)\s*[=:](.*)$`)

// dotEnvOf returns the first line of each value in an env file, as it is written.
func dotEnvOf(data []byte) map[string]string {
	all := map[string]string{}
	for _, m := range assignment.FindAllSubmatch(textfile.Decode(data), -1) {
		all[string(m[1])] = "=" + strings.TrimSpace(string(m[2]))
	}
	return all
}

// Resolve resolves a deployed compose file. The files that the bundle lacks come from the
// active revision, or else from this host. The bundle is nil for a client that sends only
// the text. If the bundle would replace newer values, the error is an *exchange.Error.
func (h *Host) Resolve(ctx context.Context, c state.Cluster, text []byte, b *state.Bundle) (state.Spec, []string, error) {
	identify, err := h.identifier(ctx)
	if err != nil {
		return state.Spec{}, nil, err
	}
	h.mu.Lock()
	r, err := h.load()
	s := h.hostSources(c.Spec, r)
	h.mu.Unlock()
	s.directories = h.storesDirectory(ctx, c, b)
	s.checkUnset = keepsValues(c, b)
	t := h.newTracer(c, r, s.files, b, identify)
	if err == nil && b != nil {
		err = h.addBundle(&s, *b, c.Spec, r)
	}
	if err == nil && b != nil && b.Checkout != nil {
		err = h.addCheckout(&s, t)
	}
	if err != nil {
		return state.Spec{}, nil, err
	}
	spec, warnings, _, err := h.gather(ctx, text, s)
	if err != nil {
		return spec, nil, err
	}
	undelivered, err := h.keepData(ctx, c, b, spec.Inputs)
	if err != nil {
		return spec, nil, err
	}
	warnings = append(warnings, undelivered...)
	if b != nil {
		notes, err := h.unsent(*b, *spec.Inputs)
		if err = errors.Join(err, h.checkOutgrown(*b, *spec.Inputs)); err != nil {
			return spec, nil, err
		}
		warnings = slices.Concat(warnings, notes, h.stillWritable(c.Spec, b, *spec.Inputs))
	}
	return spec, warnings, t.trace(spec.Inputs)
}

// addCheckout adds a client's directories to sources that have its files.
func (h *Host) addCheckout(s *sources, t *tracer) error {
	k := t.bundle.Checkout
	for _, d := range k.Directories {
		if err := checkFile(d); err != nil {
			return err
		}
	}
	s.expected = func(path string) bool {
		for name, content := range k.Mounts {
			if h.path(name) == path {
				return content.HasContent()
			}
		}
		return false
	}
	// In this host's own directory, the view already has every change.
	inView := func(d state.BundleFile) bool { return t.place == onHost && within(h.path(d.Name), h.dir) }
	if s.directories != nil {
		h.addDirectories(s.files, *t.bundle, slices.DeleteFunc(slices.Clone(k.Directories), inView), t.mayRemove)
	}
	return nil
}

func checkFile(f state.BundleFile) error {
	if f.Name == "" || strings.ContainsRune(f.Name, 0) || f.Mode > 0o777 || f.UID < 0 || f.GID < 0 {
		return fmt.Errorf("project file %q: expected a name, permission bits and an owner that is not negative", f.Name)
	}
	return nil
}

// addBundle puts a client's files and variables in the place of the cluster's.
func (h *Host) addBundle(s *sources, b state.Bundle, active state.Spec, r record) error {
	s.environ = variablesOf(h.file.Environ)
	s.overrides = b.Overrides
	if active.Inputs != nil {
		for _, v := range active.Inputs.Variables {
			if v.Origin == state.OriginFile {
				delete(s.environ, v.Name)
			}
		}
	}
	for _, f := range b.Files {
		if err := checkFile(f); err != nil {
			return err
		}
		path := h.path(f.Name)
		// A deploy from the daemon's own directory sends the private mode of its files.
		if was := r.Files[h.name(path)]; was.Perm == permissionsOf(f) && f.Mode&0o077 == 0 && was.Given != (permissions{}) {
			f = was.Given.file(f.Name, f.Data)
		}
		s.files[path] = &f
		if path == h.path(".env") {
			s.environ = map[string]string{}
			s.defaults = variablesOf(h.file.Environ)
		}
	}
	maps.Copy(s.environ, b.Environment)
	return nil
}

// sentPaths returns the set of the paths of a bundle's files. The bundle may be nil.
func (h *Host) sentPaths(b *state.Bundle) map[string]bool {
	sent := map[string]bool{}
	if b != nil {
		for _, f := range b.Files {
			sent[h.path(f.Name)] = true
		}
	}
	return sent
}

// unsent returns a warning about the files that did not come from the client.
func (h *Host) unsent(b state.Bundle, in state.Inputs) (warnings []string, err error) {
	var taken, unseen, kept []string
	sent := h.sentPaths(&b)
	for _, f := range in.Files {
		is := func(name string) bool { return h.path(name) == h.path(f.Name) }
		if sent[h.path(f.Name)] || f.Kind == state.InputSeed || f.Kind == state.InputKey || filepath.IsAbs(f.Name) || slices.ContainsFunc(h.file.Overrides, is) {
			continue
		}
		if root := h.rootOf(in.Directories, f.Name); root != "" && f.Kind == state.InputMount {
			if h.sendsDirectory(&b, h.path(root)) {
				kept = append(kept, f.Name)
			} else if !slices.Contains(taken, root) {
				taken = append(taken, root)
			}
			continue
		}
		taken = append(taken, f.Name)
		if !slices.ContainsFunc(b.Missing, is) {
			unseen = append(unseen, f.Name)
		}
	}
	if b.Incomplete && len(unseen) > 0 && len(h.file.Overrides) == 0 {
		return nil, fmt.Errorf("the project uses %s, which the client did not find because it lacks other files or variables; supervisord validate lists them", strings.Join(unseen, ", "))
	}
	if len(taken) > 0 {
		warnings = append(warnings, "the cluster's copy is used for files that were not sent: "+strings.Join(taken, ", "))
	}
	if len(kept) > 0 {
		warnings = append(warnings, "these files stay in their directories, because you have never deployed them; "+
			"to remove one, add --overwrite FILE: "+strings.Join(kept, ", "))
	}
	return warnings, nil
}

// ResolveEdit resolves this host's compose file and the edits in its directory. Call
// Committed once the spec is active.
func (h *Host) ResolveEdit(ctx context.Context, c state.Cluster, text string) (state.Spec, []string, error) {
	h.mu.Lock()
	r, err := h.load()
	// An edit made after this point must differ from the next record.
	before := map[string]diskFile{}
	for name := range r.Files {
		before[name] = readDisk(h.path(name))
	}
	s := h.hostSources(c.Spec, r)
	h.mu.Unlock()
	if err != nil {
		return state.Spec{}, nil, err
	}
	identify, err := h.identifier(ctx)
	if err != nil {
		return state.Spec{}, nil, err
	}
	s.directories = h.storesDirectory(ctx, c, nil)
	s.checkUnset = keepsValues(c, nil)
	spec, warnings, consulted, err := h.gather(ctx, []byte(text), s)
	if err == nil {
		err = h.newTracer(c, r, s.files, nil, identify).trace(spec.Inputs)
	}
	if err == nil {
		spec, err = h.TraceKeys(ctx, c, spec, nil, nil)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.watch(&h.consulted, consulted)
	if err == nil {
		err = checkNotEmptied(c.Spec, spec)
	}
	if err != nil {
		return state.Spec{}, nil, err
	}
	h.edited = h.recordOfEdit(spec, r, before)
	return spec, warnings, nil
}

// checkNotEmptied rejects an edit that empties a secret or a mounted file. A command whose
// output is redirected to the file does that until it has finished, or if it fails.
func checkNotEmptied(active, spec state.Spec) error {
	var errs []error
	for _, f := range spec.Inputs.Files {
		if old, _ := active.Inputs.File(f.Name); len(f.Data) == 0 && len(old.Data) > 0 && !isParsed(f.Kind) {
			errs = append(errs, fmt.Errorf("%s is empty; if this is intended, deploy the project with supervisord deploy -f FILE", f.Name))
		}
	}
	return errors.Join(errs...)
}

// recordOfEdit returns the record of a directory from which spec was read.
func (h *Host) recordOfEdit(spec state.Spec, r record, before map[string]diskFile) record {
	next := h.newRecord(spec)
	for name, was := range r.Files {
		if now := before[name].stamp; now != was.stamp {
			was = entry{stamp: now, Kind: was.Kind, Created: was.Created}
		}
		next.Files[name] = was
	}
	for _, name := range h.trackedNames(spec) {
		f, stored := spec.Inputs.File(name)
		was := r.Files[name]
		disk, read := before[name]
		if !read {
			// A file that has changed since it was parsed is the next edit.
			if disk = readDisk(h.path(name)); !stored {
				disk = diskFile{}
			} else if disk.exists() {
				disk.Sum = checksum(f.Data)
			}
		}
		next.Files[name] = entry{
			stamp: disk.stamp, Kind: f.Kind, Given: permissionsOf(f.BundleFile), Stored: stored && disk.Sum == checksum(f.Data),
			Written: was.Written && disk.stamp == was.stamp, Created: was.Created,
		}
	}
	return next
}

// Committed records that the latest edit is the given revision.
func (h *Host) Committed(revision uint64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	// Follow must still write the files that this host lacks.
	h.edited.Revision = revision
	h.followed = false
	return h.save(h.edited)
}

// WithImages returns the active spec with other images. text is its compose file with
// those images set. No file or variable is read again.
func (h *Host) WithImages(ctx context.Context, c state.Cluster, text []byte, images map[string]string) (state.Spec, error) {
	parsed, err := h.reparse(ctx, c.Spec, text)
	if err != nil {
		return state.Spec{}, err
	}
	return withImages(c.Spec, parsed, images)
}

// withImages returns the active spec with the text of parsed, and with its images if they are among images.
func withImages(active, parsed state.Spec, images map[string]string) (state.Spec, error) {
	spec := declared(active)
	spec.Source = parsed.Source
	spec.Revision = 0
	if spec.Inputs != nil {
		spec.Inputs = new(*spec.Inputs)
		spec.Inputs.Unstored = nil
	}
	for name, s := range spec.Services {
		if k := &s.Container; k.Named != "" {
			k.Image = k.Named
			k.Named = ""
			k.Digest = ""
		}
		now := parsed.Services[name]
		s.PullPolicy = now.PullPolicy
		s.HasBuild = now.HasBuild
		// A service that extends a named one changes too.
		if image := now.Container.Image; image != s.Container.Image && slices.Contains(slices.Collect(maps.Values(images)), image) {
			s.Container.Image = image
			s.Database = now.Database
			if s.Backup != nil && now.Backup != nil {
				s.Backup = new(*s.Backup)
				s.Backup.Engine = now.Backup.Engine
			}
		}
		spec.Services[name] = s
	}
	return compose.Rehash(spec)
}

// reparse resolves a text with the files and variables of a spec. If the spec has no
// record of them, this host's are used.
func (h *Host) reparse(ctx context.Context, spec state.Spec, text []byte) (state.Spec, error) {
	if spec.Inputs == nil {
		parsed, _, err := h.file.Parse(ctx, text)
		return parsed, err
	}
	s := sources{files: h.revisionView(spec), environ: map[string]string{}, overrides: spec.Inputs.Overrides}
	for _, name := range spec.Inputs.Missing {
		if info, err := os.Stat(h.path(name)); err == nil && info.Mode().IsRegular() {
			s.files[h.path(name)] = nil
		}
	}
	for _, v := range spec.Inputs.Variables {
		if v.Origin == state.OriginProcess {
			s.environ[v.Name] = v.Value
		}
	}
	parsed, _, _, err := h.gather(ctx, text, s)
	return parsed, err
}

// declared returns a copy of a spec without the volumes that the cluster has bound into it.
func declared(spec state.Spec) state.Spec {
	spec = state.Cluster{}.WithStorage(spec)
	spec.Services = maps.Clone(spec.Services)
	return spec
}
