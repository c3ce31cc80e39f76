package compose

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

// Project is a parsed, valid compose file.
type Project struct {
	Spec state.Spec
	// Builds lists the services that have a build key, in file order.
	Builds []Build
	// Files lists the absolute paths of all other files consulted: .env, env
	// files, secrets and configs. Some may not exist.
	Files []string
	// Warnings is in file order.
	Warnings []Warning
	// Inputs has a checksum of everything but the file's text that Spec was computed
	// from: each file that was read, by its path, and "environment", "directory" and
	// "overrides". The checksums do not depend on the version of this package.
	Inputs map[string]string
	// Substitutions lists the values that use variables.
	Substitutions []Substitution
	Unset         Unset

	// root is the file with its overrides, includes and extended services resolved.
	root *value
}

// Options holds the inputs for parsing a file, other than its text.
type Options struct {
	// Environ is the process environment as "NAME=value" strings. It supplies
	// ${NAME} and takes precedence over .env.
	Environ []string
	// Dir is the absolute base directory for relative paths and the source of
	// the default project name. If it is empty, the file's directory is used
	// and the file's path must be absolute.
	Dir string
	// Overrides lists the paths of compose files to merge over this one, in
	// order.
	Overrides []string
	// FS is the root file system, usually os.DirFS("/"). It receives names such
	// as "etc/supervisord/.env". A nil FS has no files.
	FS fs.FS
	// CannotWrite returns an error if the daemon cannot write backups to dir.
	// If it is nil, directories are not checked.
	CannotWrite func(dir string) error
	// WarnUnstored adds a warning for each secret, mounted file or directory that cannot be part of a
	// revision.
	WarnUnstored bool
	// CheckKeys rejects a token or key in the project directory that the daemon could not use. Leave it
	// unset for a revision that is already stored.
	CheckKeys bool
	// PlaceholderKeys makes CheckKeys only warn. It is for a checkout
	// that is not being deployed, and may lack the real keys.
	PlaceholderKeys bool
	// DotEnv is the absolute path of a file that is read in place of the project's .env. It may be empty.
	DotEnv string
	// KeepDotEnv gives the project's own .env to the services that list both .env and a preview's env file.
	KeepDotEnv bool
	// Unconverted accepts the ports of data stores that package draft closes.
	Unconverted bool
	// Side is zero for the main project.
	Side Side
}

// Load reads and parses a file from disk; see Parse. It ignores opts.Dir and
// opts.FS. File system errors are wrapped, so errors.Is works with
// fs.ErrNotExist.
func Load(ctx context.Context, file string, opts Options) (*Project, error) {
	project, _, err := load(ctx, file, opts)
	return project, err
}

// load is like Load but also returns the other files consulted, even on error.
func load(ctx context.Context, file string, opts Options) (*Project, []string, error) {
	data, opts, err := onDisk(file, opts)
	if err != nil {
		return nil, nil, err
	}
	return parse(ctx, file, data, opts)
}

// onDisk reads a compose file, and returns the options for parsing it in its directory.
func onDisk(file string, opts Options) ([]byte, Options, error) {
	dir, err := filepath.Abs(filepath.Dir(file))
	if err != nil {
		return nil, opts, fmt.Errorf("read compose file: %w", err)
	}
	data, err := ReadFile(file)
	if problem, ok := errors.AsType[*Error](err); ok {
		return nil, opts, errors.Join(problem)
	}
	if err != nil {
		return nil, opts, fmt.Errorf("read compose file: %w", err)
	}
	overrides := slices.Clone(opts.Overrides)
	for i, name := range overrides {
		if overrides[i], err = filepath.Abs(name); err != nil {
			return nil, opts, fmt.Errorf("read compose file: %w", err)
		}
	}
	opts.Overrides = overrides
	opts.Dir = dir
	opts.FS = os.DirFS("/")
	return data, opts, nil
}

// Parse converts the text of a compose file to a Project. It is deterministic
// and accesses nothing but opts.FS.
//
// If the file has problems, the Project is nil and the error joins one *Error
// per problem, in file order. The context is only passed on to the loader.
func Parse(ctx context.Context, file string, data []byte, opts Options) (*Project, error) {
	project, _, err := parse(ctx, file, data, opts)
	return project, err
}

func parse(ctx context.Context, file string, data []byte, opts Options) (*Project, []string, error) {
	p, err := newParser(file, data, Gathering{Options: opts})
	if err != nil {
		return nil, nil, err
	}
	p.usage.gathering = false
	p.run(ctx)
	if err := p.markSensitive(ctx, opts); err != nil {
		return nil, p.files.list(), err
	}
	if opts.WarnUnstored {
		p.warnUnstored()
	}
	project, err := p.project()
	return project, p.files.list(), err
}

// parser holds the state of parsing one project.
type parser struct {
	*report
	text     []byte
	options  Gathering
	spec     state.Spec
	builds   []Build
	identify func([]byte) string
	// left lists the files that gather could not store.
	left []leftFile
}

func newParser(file string, data []byte, g Gathering) (*parser, error) {
	if g.Dir == "" {
		g.Dir = filepath.Dir(file)
	}
	if !filepath.IsAbs(g.Dir) {
		return nil, fmt.Errorf("parse %s: the directory %q is not absolute", file, g.Dir)
	}
	if g.Side != (Side{}) {
		if err := state.CheckProjectName(g.Side.Name); err != nil {
			return nil, err
		}
	}
	if g.DotEnv != "" && g.FS != nil {
		dotEnv := inRoot(filepath.Join(g.Dir, ".env"))
		if g.KeepDotEnv {
			g.FS = substitutedFS{FS: g.FS, name: inRoot(filepath.Join(g.Dir, OriginalDotEnv)), substitute: dotEnv}
		}
		g.FS = substitutedFS{FS: g.FS, name: dotEnv, substitute: inRoot(g.DotEnv)}
	}
	data = text.Decode(data)
	r := &report{
		file: file, lines: lineCount(data), dir: filepath.Clean(g.Dir), usage: usage{gathering: true}, side: g.Side,
		files: &files{fs: g.FS, seen: map[string]bool{}, cannotWrite: g.CannotWrite}, dotEnv: g.DotEnv,
	}
	if g.Side.Preview || g.Side.Restricted || g.Side.Declared != nil {
		r.allowlist = newAllowlist(r)
	}
	p := &parser{report: r, text: data, options: g, identify: g.Identify}
	if p.identify == nil {
		p.identify = func([]byte) string { return "" }
	}
	return p, nil
}

// run parses the project as far as its problems allow.
func (p *parser) run(ctx context.Context) {
	env := p.readDotEnv(p.files, p.options)
	node, problem := decode(p.file, p.text)
	if problem != nil {
		p.errs = append(p.errs, problem)
		return
	}
	p.spec, p.builds = p.read(ctx, node, env, p.files, p.options.Options)
	if p.options.CheckKeys {
		p.checkKeyFiles()
	}
}

func (p *parser) project() (*Project, error) {
	if p.side.Name != "" && len(p.errs) == 0 {
		p.finishSide()
	}
	if err := p.err(); err != nil {
		return nil, err
	}
	p.warnIgnoredContext(p.text)
	p.spec.Source = string(p.text)
	return &Project{
		Spec: p.spec, Builds: p.builds, Files: p.files.list(), Warnings: p.sortedWarnings(),
		Inputs: p.files.inputs(p.text, p.options.Options), Substitutions: p.substitutions, Unset: p.usage.unsetVariables(),
		root: p.root,
	}, nil
}

// read converts YAML nodes to a Spec. It drops the parts that have problems so
// that the rest can still be checked. The result is invalid if any problem was
// reported.
func (r *report) read(ctx context.Context, node *yaml.Node, env variables, files *files, opts Options) (state.Spec, []Build) {
	dir := opts.Dir
	name := r.projectName(node, env, dir)
	res := &resolver{report: r, lookup: env.lookup, active: map[*yaml.Node]bool{}}
	r.root = res.resolve(nil, node)
	if r.used.exceeded {
		return state.Spec{}, nil
	}
	if r.root.kind != mapKind {
		r.at(nil, r.root, "the file is not a mapping", "services and their keys")
		return state.Spec{}, nil
	}
	topRules().check(r, nil, r.root)
	if len(opts.Overrides) > 0 || severalFiles(r.root) {
		s := &stack{resolver: res, files: files, dir: dir, open: map[string]bool{}}
		r.root = s.flatten(r.root, filepath.Join(dir, filepath.Base(r.file)), env, opts.Overrides)
		if len(r.errs) > 0 {
			// The merged result cannot be checked until these problems are
			// fixed.
			return state.Spec{}, nil
		}
	}
	if r.root.get("services") == nil {
		r.path(place{"services"}, "missing", "at least one service")
	}
	written := r.root
	r.applyExtends()
	if !r.spendReferences(env) {
		return state.Spec{}, nil
	}

	b := &builder{report: r, env: env, files: files, dir: dir, name: name, profiles: profiles(env)}
	if r.allowlist != nil {
		b.restrictKeys()
	}
	b.project = r.load(ctx, written, name, dir, env)
	spec := b.spec(name)
	if !opts.Unconverted {
		b.checkOpenStores(spec)
	}
	return spec, b.builds
}

// File is a host's compose file together with that host's variables. Other
// texts are parsed as if they were stored at its path.
type File struct {
	Path string
	// Overrides lists the paths of files to merge over it, in order.
	Overrides []string
	// Environ is the environment for interpolation, as "NAME=value" strings.
	Environ []string
}

// SetImage replaces the image of a service in text.
func (f File) SetImage(text []byte, service, image string) ([]byte, error) {
	return SetImage(f.Path, text, service, image)
}

// Parse parses text and returns the spec and any warnings.
func (f File) Parse(ctx context.Context, text []byte) (spec state.Spec, warnings []string, err error) {
	p, err := Parse(ctx, f.Path, text, Options{Environ: f.Environ, Overrides: f.Overrides, Dir: filepath.Dir(f.Path), FS: os.DirFS("/")})
	if err != nil {
		return state.Spec{}, nil, err
	}
	for _, w := range p.Warnings {
		warnings = append(warnings, w.String())
	}
	return p.Spec, warnings, nil
}

// Load reads and validates the file on disk.
func (f File) Load(ctx context.Context) error {
	_, _, err := f.Read(ctx)
	return err
}

// Read reads the file on disk. It also returns the other files consulted, even
// on error.
func (f File) Read(ctx context.Context) (*Project, []string, error) {
	return load(ctx, f.Path, Options{Environ: f.Environ, Overrides: f.Overrides})
}

// profiles returns the set of profiles in COMPOSE_PROFILES.
func profiles(env variables) map[string]bool {
	active := map[string]bool{}
	for name := range strings.SplitSeq(env[consts.ComposeProfiles], ",") {
		if name = strings.TrimSpace(name); name != "" {
			active[name] = true
		}
	}
	return active
}

// files is a file system that records the paths accessed.
type files struct {
	fs          fs.FS
	seen        map[string]bool
	cannotWrite func(dir string) error
	// contents maps each file that was read to its text, or to nil if reading failed.
	contents map[string]*string
}

// inRoot converts an absolute path to a name in a root fs.FS.
func inRoot(name string) string {
	if name = strings.TrimPrefix(filepath.Clean(name), "/"); name == "" {
		return "."
	}
	return name
}

// read returns the content of a regular file.
func (f *files) read(name string) (data []byte, err error) {
	data, err = f.load(name)
	f.remember(filepath.Clean(name), data, err)
	return data, err
}

// load is read for a file whose content does not affect the spec.
func (f *files) load(name string) ([]byte, error) {
	if err := f.exists(name); err != nil {
		return nil, err
	}
	return f.content(name)
}

// content reads a regular file without recording the path.
func (f *files) content(name string) ([]byte, error) {
	file, err := f.fs.Open(inRoot(name))
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return readLimited(file)
}

// exists returns nil if name is a regular file.
func (f *files) exists(name string) error {
	f.seen[filepath.Clean(name)] = true
	if f.fs == nil {
		return fs.ErrNotExist
	}
	info, err := fs.Stat(f.fs, inRoot(name))
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return errNotRegular
	}
	return nil
}

// stat checks for a file or directory without recording the path.
func (f *files) stat(name string) error {
	if f.fs == nil {
		return nil
	}
	_, err := fs.Stat(f.fs, inRoot(name))
	return err
}

// info is stat with the result.
func (f *files) info(name string) (fs.FileInfo, error) {
	if f.fs == nil {
		return nil, fs.ErrNotExist
	}
	return fs.Stat(f.fs, inRoot(name))
}

var errNotRegular = errors.New("not a regular file")

// reason briefly describes why a file cannot be read.
func reason(err error) string {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return "the file does not exist"
	case errors.Is(err, fs.ErrPermission):
		return "permission to read the file was denied"
	case errors.Is(err, errNotRegular):
		return "it is not a regular file"
	}
	return err.Error()
}

func (f *files) list() []string { return slices.Sorted(maps.Keys(f.seen)) }
