package compose

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// stack reads a project's additional files: override files and files named by
// include and extends.
type stack struct {
	*resolver
	files *files
	// dir is the project directory, relative to which files are named.
	dir string
	// open is the set of files and services being resolved, used to detect
	// cycles.
	open map[string]bool
}

// layer is one file together with its includes.
type layer struct {
	path string
	// dir is the base directory for relative paths, and env supplies ${NAME}.
	dir  string
	env  variables
	tree *value
	// complete caches the services with their extends resolved.
	complete map[string]*value
}

// severalFiles reports whether a file refers to other files.
func severalFiles(root *value) bool {
	if root.get("include") != nil {
		return true
	}
	all := root.get("services")
	if all == nil {
		return false
	}
	for _, name := range all.names {
		if all.get(name).get("extends").get("file") != nil {
			return true
		}
	}
	return false
}

// flatten returns the tree of the entire project: the main file with its
// includes and extends resolved, and the override files merged over it in
// order.
func (s *stack) flatten(root *value, path string, env variables, overrides []string) *value {
	own := &layer{path: path, dir: s.dir, env: env, tree: root}
	s.open[path] = true
	tree := s.finish(own)
	for _, name := range overrides {
		l := s.readAndCheck(nil, &value{line: 1, col: 1, text: name}, name, s.dir, env)
		if l == nil {
			continue
		}
		if given := l.tree.get("name"); given != nil {
			s.key(place{"name"}, given, "only the first file can name the project", "no name key in this file")
		}
		s.open[l.path] = true
		tree = s.merged(nil, merge, tree, s.finish(l))
	}
	return tree
}

// merged merges over into base using how, and reports any failure.
func (s *stack) merged(p place, how func(base, over *value) (*value, error), base, over *value) *value {
	if len(s.errs) > 0 {
		return base
	}
	out, err := how(base, over)
	if err != nil {
		s.at(p, over, clean(err.Error()), "")
		return base
	}
	return out
}

// finish resolves a file's includes and the extends of its services.
func (s *stack) finish(l *layer) *value {
	for i, entry := range l.tree.get("include").list() {
		at := place{"include", index(i)}
		if included := s.include(at, entry, l); included != nil {
			l.tree = s.merged(at, merge, included, l.tree)
		}
	}
	tree := l.tree.withoutKeys("include")
	if all := tree.get("services"); all != nil && all.kind == mapKind {
		services := all.withoutKeys()
		for _, name := range all.names {
			services.fields[name] = s.service(l, name)
		}
		tree.fields["services"] = services
	}
	return tree
}

// remote matches the addresses from which docker compose fetches remote files.
var remote = regexp.MustCompile(`^(https?|git|ssh|oci)://|^git@|\.git(#|$)`)

// include reads an include entry: a set of files that are merged together, with
// their own directory and variables.
func (s *stack) include(p place, entry *value, parent *layer) *value {
	paths := []*value{entry}
	dir := ""
	if entry.kind == mapKind {
		paths = entry.get("path").oneOrMore()
		if d := entry.get("project_directory"); d != nil {
			dir = absolute(parent.dir, d.text)
		}
	}
	env := parent.env
	var tree *value
	for i, v := range paths {
		if !s.spendInclude(p, v) {
			return nil
		}
		path := absolute(parent.dir, v.text)
		if i == 0 {
			if dir == "" {
				dir = filepath.Dir(path)
			}
			env = s.includedEnv(p, entry, parent, dir)
		}
		if s.open[path] {
			s.at(p, v, "files include each other in a cycle", "")
			return nil
		}
		l := s.readAndCheck(p, v, path, dir, env)
		if l == nil {
			return nil
		}
		s.open[l.path] = true
		next := s.finish(l)
		delete(s.open, l.path)
		tree = s.merged(p, merge, tree, next)
	}
	if tree != nil {
		tree = tree.withoutKeys("name", "version")
		rebase(tree, dir)
		for _, kind := range []string{"secrets", "configs"} {
			if all := tree.get(kind); all != nil {
				for _, object := range all.fields {
					if v := object.get("environment"); v != nil && v.given == "" {
						v.given = env[v.text]
					}
				}
			}
		}
	}
	return tree
}

// includedEnv adds the variables from the included project's env files, by
// default .env. The parent's variables take precedence.
func (s *stack) includedEnv(p place, entry *value, parent *layer, dir string) variables {
	env := variables{}
	names := []*value{{text: filepath.Join(dir, ".env"), line: entry.line, col: entry.col, from: entry.from}}
	required := false
	if named := entry.get("env_file"); named != nil {
		names = named.oneOrMore()
		required = true
	}
	for _, v := range names {
		path := absolute(parent.dir, v.text)
		data, err := s.files.read(path)
		s.usage.use(path, state.InputEnv)
		if err != nil {
			if required || !errors.Is(err, fs.ErrNotExist) {
				s.at(p, v, quotePath(v.text)+": "+reason(err), "")
			}
			continue
		}
		s.parseEnvFile(path, data, env, "", parent.env.lookup)
	}
	maps.Copy(env, parent.env)
	return env
}

// readAndCheck reads and validates an entire file.
func (s *stack) readAndCheck(p place, v *value, path, dir string, env variables) *layer {
	l := s.read(p, v, path, dir, env)
	if l != nil {
		s.check(l.tree, func() { topRules().check(s.report, nil, l.tree) })
	}
	return l
}

// check runs a validation with problem positions resolved in tree.
func (s *stack) check(tree *value, check func()) {
	root := s.root
	defer func() { s.root = root }()
	s.root = tree
	check()
}

// read reads a file without resolving its references to other files.
func (s *stack) read(p place, v *value, path, dir string, env variables) *layer {
	if remote.MatchString(v.text) {
		s.at(p, v, quote(v.text)+": remote files are not supported", "the path of a local copy")
		return nil
	}
	if s.used.exceeded {
		return nil
	}
	data, err := s.files.read(path)
	shown := s.shown(path)
	if err != nil {
		s.at(p, v, quotePath(shown)+": "+reason(err), "")
		return nil
	}
	if !s.spend(p, v.pos(), len(data)) {
		return nil
	}
	node, problem := decode(shown, data)
	if problem != nil {
		s.errs = append(s.errs, problem)
		return nil
	}
	lookup := s.lookup
	from := s.from
	defer func() {
		s.lookup = lookup
		s.from = from
	}()
	s.lookup = env.lookup
	s.from = &origin{shown, lineCount(data)}
	tree := s.resolve(nil, node)
	if s.used.exceeded {
		return nil
	}
	if tree.kind != mapKind {
		s.at(nil, tree, "the file is not a mapping", "services and their keys")
		return nil
	}
	return &layer{path: path, dir: dir, env: env, tree: tree}
}

// shown returns a file's name for messages, in the same style as the main file,
// whose path may be relative.
func (s *stack) shown(path string) string {
	if rel, err := filepath.Rel(s.dir, path); err == nil && !strings.HasPrefix(rel, "..") {
		return filepath.Join(filepath.Dir(s.file), rel)
	}
	return path
}

// service returns a service with its extends resolved.
func (s *stack) service(l *layer, name string) *value {
	if v, ok := l.complete[name]; ok {
		return v
	}
	v := l.tree.get("services").get(name)
	ext := v.get("extends")
	if ext == nil {
		return v
	}
	out := v.withoutKeys("extends")
	if base := s.base(l, place{"services", name, "extends"}, ext); base != nil && s.spend(place{"services", name, "extends"}, ext.pos(), base.weight()) {
		out = s.merged(place{"services", name}, extend, base, out)
	}
	if l.complete == nil {
		l.complete = map[string]*value{}
	}
	l.complete[name] = out
	return out
}

// base returns the service that ext refers to, or nil after reporting a
// problem.
func (s *stack) base(l *layer, p place, ext *value) *value {
	name := ext
	from := l
	if ext.kind == mapKind {
		name = ext.get("service")
		if file := ext.get("file"); file != nil {
			path := absolute(l.dir, file.text)
			if from = s.read(p.child("file"), file, path, filepath.Dir(path), l.env); from == nil {
				return nil
			}
		}
	}
	if name == nil {
		s.key(p, ext, "service is missing", "the name of a service")
		return nil
	}
	found := from.tree.get("services").get(name.text)
	if found == nil {
		s.at(p, name, "service "+quote(name.text)+" is not defined in "+s.shown(from.path), "")
		return nil
	}
	id := "service " + name.text + " of " + from.path
	if s.open[id] {
		s.at(p, name, "services extend each other in a cycle", "")
		return nil
	}
	s.open[id] = true
	defer delete(s.open, id)
	if from != l {
		s.check(from.tree, func() { serviceRules().check(s.report, place{"services", name.text}, found) })
	}
	out := s.service(from, name.text)
	if from != l && from.dir != l.dir {
		rebaseService(out, from.dir)
	}
	return out
}

// withoutKeys returns a copy of a mapping without the given keys.
func (v *value) withoutKeys(keys ...string) *value {
	return mapped(v, func(name string, field *value) *value {
		if slices.Contains(keys, name) {
			return nil
		}
		return field
	})
}

// mapped returns a copy of a mapping with f applied to each field, omitting
// fields for which f returns nil.
func mapped(v *value, f func(name string, field *value) *value) *value {
	out := *v
	out.names = nil
	out.fields = nil
	for _, name := range v.names {
		if field := f(name, v.fields[name]); field != nil {
			out.set(name, field)
		}
	}
	return &out
}

// oneOrMore returns the items of a list, or a non-list value as a list of one.
func (v *value) oneOrMore() []*value {
	if v == nil || v.kind == listKind {
		return v.list()
	}
	return []*value{v}
}

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// rebase makes the paths in an included file absolute, relative to that file's
// directory.
func rebase(tree *value, dir string) {
	if all := tree.get("services"); all != nil {
		for _, name := range all.names {
			rebaseService(all.fields[name], dir)
		}
	}
	for _, kind := range []string{"secrets", "configs"} {
		if all := tree.get(kind); all != nil {
			for _, name := range all.names {
				rebasePath(all.fields[name].get("file"), dir)
			}
		}
	}
}

func rebaseService(s *value, dir string) {
	build := s.get("build")
	if context := build.get("context"); context != nil {
		build = context
	}
	if build != nil && !remote.MatchString(build.text) {
		rebasePath(build, dir)
	}
	for _, f := range s.get("env_file").oneOrMore() {
		if path := f.get("path"); path != nil {
			f = path
		}
		rebasePath(f, dir)
	}
	in := s.get("x-ingress")
	rebasePath(in.get("nginx"), dir)
	rebasePath(in.get("maintenance").get("page"), dir)
	for _, status := range lbconfig.PageStatuses() {
		rebasePath(in.get("error_pages").get(strconv.Itoa(status)), dir)
	}
	for _, f := range in.get("files").list() {
		if d := f.get("dir"); d != nil && strings.HasPrefix(d.text, ".") {
			rebasePath(d, dir)
		}
	}
	for _, m := range s.get("volumes").list() {
		source, rest, short := strings.Cut(m.text, ":")
		switch typed := m.get("type"); {
		case m.kind == mapKind && typed != nil && typed.text == "bind":
			rebasePath(m.get("source"), dir)
		case m.kind == scalarKind && short && strings.HasPrefix(source, "."):
			m.text = filepath.Join(dir, source) + ":" + rest
		}
	}
}

// rebasePath makes a path absolute. It skips "~" paths, which a later check
// rejects.
func rebasePath(v *value, dir string) {
	if v != nil && v.kind == scalarKind && v.text != "" && !strings.HasPrefix(v.text, "~") {
		v.text = absolute(dir, v.text)
	}
}
