package compose

import (
	"bytes"
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/template"
	"github.com/compose-spec/compose-go/v2/types"
	"go.yaml.in/yaml/v4"

	"github.com/supervisord/supervisord/internal/state"
)

// variables holds the values for ${NAME} interpolation.
type variables map[string]string

func (v variables) lookup(name string) (string, bool) {
	s, ok := v[name]
	return s, ok
}

// readDotEnv returns the variables of the optional .env file, overridden by the
// process environment.
func (r *report) readDotEnv(f *files, opts Gathering) variables {
	process := variablesOf(opts.Environ)
	defaults := variablesOf(opts.Defaults)
	env := maps.Clone(defaults)
	r.home = process["HOME"]
	// The daemon's working directory is unrelated to the file's location.
	process["PWD"], process["HOME"] = opts.Dir, homeDir
	if r.side.Name != "" {
		process[consts.ComposeProjectName] = r.side.Name
	}
	name := filepath.Join(opts.Dir, ".env")
	data, err := f.read(name)
	r.usage.use(name, state.InputEnv)
	switch {
	case err == nil:
		r.parseEnvFile(name, data, env, "", process.lookup)
	case !errors.Is(err, fs.ErrNotExist):
		r.errs = append(r.errs, &Error{File: name, Line: 1, Col: 1, Problem: reason(err)})
	}
	r.usage.dotEnv = maps.Clone(env)
	r.usage.process = process
	for name, val := range defaults {
		if _, set := process[name]; !set && env[name] == val {
			process[name] = val
		}
	}
	maps.Copy(env, process)
	return env
}

// actualPath returns the path of the file that is read for a path in the project.
func (r *report) actualPath(name string) string {
	if r.dotEnv != "" && filepath.Clean(name) == filepath.Join(r.dir, ".env") {
		return r.dotEnv
	}
	if name == filepath.Join(r.dir, OriginalDotEnv) {
		return filepath.Join(r.dir, ".env")
	}
	return name
}

// OriginalDotEnv is the name of the project's .env among the files of a preview that has another file under
// that name; see Options.KeepDotEnv.
const OriginalDotEnv = ".env (original)"

// envFilePath returns the path to read for an entry in a service's env_file.
func (r *report) envFilePath(s types.ServiceConfig, name string) string {
	if r.side.Name == "" || r.side.Declared != nil || filepath.Clean(name) != filepath.Join(r.dir, ".env") {
		return name
	}
	own := []string{filepath.Join(r.dir, ".env.preview"), filepath.Join(r.dir, ".env."+r.side.Name)}
	listsBoth := slices.ContainsFunc(s.EnvFiles, func(f types.EnvFile) bool { return slices.Contains(own, filepath.Clean(f.Path)) })
	if original := filepath.Join(r.dir, OriginalDotEnv); listsBoth && r.files.isRegular(original) {
		return original
	}
	return name
}

// substitutedFS is a file system in which one name refers to another file.
type substitutedFS struct {
	fs.FS
	name, substitute string
}

func (s substitutedFS) resolve(name string) string {
	if name == s.name {
		return s.substitute
	}
	return name
}

// Open implements fs.FS.
func (s substitutedFS) Open(name string) (fs.File, error) { return s.FS.Open(s.resolve(name)) }

// Stat implements fs.StatFS.
func (s substitutedFS) Stat(name string) (fs.FileInfo, error) { return fs.Stat(s.FS, s.resolve(name)) }

// variablesOf parses "NAME=value" strings. The last value of a name wins.
func variablesOf(pairs []string) variables {
	all := variables{}
	for _, pair := range pairs {
		if name, val, ok := strings.Cut(pair, "="); ok && name != "" {
			all[name] = val
		}
	}
	return all
}

var envLinePattern = regexp.MustCompile(`line (\d+): (unexpected character|key cannot contain a space|key cannot be empty|unterminated quoted value)`)

func envError(name string, data []byte, err error) *Error {
	e := &Error{File: name, Line: 1, Col: 1, Problem: "cannot be read as an env file", Want: "lines of the form NAME=value"}
	var missing *template.MissingRequiredError
	var invalid *template.InvalidTemplateError
	switch {
	case errors.As(err, &missing):
		e.Problem = "a required variable is missing a value"
		e.Want = ""
	case errors.As(err, &invalid):
		e.Problem = `invalid use of "$"`
		e.Want = `${NAME}, or single quotes around the value`
		before, _, _ := bytes.Cut(data, []byte(invalid.Template))
		e.Line = bytes.Count(before, []byte("\n")) + 1
	}
	if m := envLinePattern.FindStringSubmatch(err.Error()); m != nil {
		e.Line, _ = strconv.Atoi(m[1])
		e.Problem = map[string]string{
			"unexpected character":       "unexpected character in a variable name",
			"key cannot contain a space": "a variable name contains a space",
			"key cannot be empty":        "a variable has no name",
			"unterminated quoted value":  "a quoted value has no closing quote",
		}[m[2]]
	}
	e.Line = min(max(e.Line, 1), bytes.Count(data, []byte("\n"))+1)
	return e
}

// projectName determines the project name as docker compose does: from
// COMPOSE_PROJECT_NAME, the name key or the directory, in that order. It stores
// the result in env as COMPOSE_PROJECT_NAME.
func (r *report) projectName(top *yaml.Node, env variables, dir string) string {
	const want = "lowercase letters, digits, hyphens and underscores, starting with a letter or digit"
	name := env[consts.ComposeProjectName]
	at := top
	if name == "" {
		name, at = nameKey(top, env)
	}
	if name == "" {
		// A directory such as / yields no name.
		name = cmp.Or(loader.NormalizeProjectName(filepath.Base(dir)), "default")
		at = top
	}
	if name == "" || len(name) > 63 || loader.NormalizeProjectName(name) != name {
		v := &value{line: max(at.Line, 1), col: max(at.Column, 1)}
		r.at(place{"name"}, v, "project name "+quote(name), want)
		return "invalid"
	}
	env[consts.ComposeProjectName] = name
	return name
}

// nameKey returns the top-level name key after interpolation.
func nameKey(top *yaml.Node, env variables) (string, *yaml.Node) {
	for i := 0; i+1 < len(top.Content); i += 2 {
		key := top.Content[i]
		node := top.Content[i+1]
		if top.Kind != yaml.MappingNode || key.Value != "name" || node.Kind != yaml.ScalarNode {
			continue
		}
		res := &resolver{report: &report{}, lookup: env.lookup}
		if v := res.resolve(nil, node); len(res.errs) == 0 {
			return v.text, node
		}
	}
	return "", top
}

// environment returns a service's variables as sorted "NAME=value" strings:
// those from its env files, overridden by its environment key. A name without a
// value takes its value from env, and is omitted if env has none.
func (r *report) environment(p place, s types.ServiceConfig, env variables, f *files) []string {
	own := map[string]string{}
	for name, val := range s.Environment {
		// The loader has already filled in some of the names without a value.
		if given, set := env[name]; set && (val == nil || *val == given) {
			r.usage.ask(name, true)
		}
		if val == nil {
			if s, ok := env[name]; ok {
				own[name] = s
			} else {
				r.usage.omitted = append(r.usage.omitted, name)
			}
			continue
		}
		own[name] = *val
	}
	all := maps.Clone(own)
	for i, file := range s.EnvFiles {
		if r.used.exceeded {
			break
		}
		at := r.itemPath(p.child("env_file"), i)
		file.Path = r.envFilePath(s, file.Path)
		data, err := f.read(file.Path)
		r.usage.use(file.Path, state.InputEnv)
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) || bool(file.Required) {
				r.path(at, quotePath(file.Path)+": "+reason(err), "")
			}
			continue
		}
		r.parseEnvFile(file.Path, data, all, file.Format, func(k string) (string, bool) {
			if s, ok := env[k]; ok {
				return s, true
			}
			s, ok := own[k]
			return s, ok
		})
	}
	maps.Copy(all, own)
	out := make([]string, 0, len(all))
	for name, val := range all {
		out = append(out, name+"="+val)
	}
	slices.Sort(out)
	if len(out) == 0 {
		return nil
	}
	return out
}

// itemPath returns the place of list item i, or p if the file uses the
// single-value short form.
func (r *report) itemPath(p place, i int) place {
	v := r.root
	for _, part := range p {
		v = v.get(part)
	}
	if v != nil && v.kind == listKind {
		return p.child(index(i))
	}
	return p
}
