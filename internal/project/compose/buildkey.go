package compose

import (
	"cmp"
	"context"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/docker/go-units"
)

// Build describes how to build a service's image from source.
type Build struct {
	Service string
	// Image is the service's image name, which the built image gets. Tags lists
	// additional names.
	Image string
	Tags  []string
	// Context is the absolute path of the build context, or a repository
	// address. Dockerfile is the Dockerfile's path relative to it. Inline is
	// the Dockerfile's text, used instead of a file.
	Context    string
	Dockerfile string
	Inline     string
	// Args holds the build arguments. Target is the stage to build; empty means
	// the last stage.
	Args     map[string]string
	Target   string
	Labels   map[string]string
	Platform string
	// Secrets maps the secret IDs used in the Dockerfile to file paths.
	Secrets map[string]string
	// SecretValues maps the IDs of secrets that come from variables to their values. It omits
	// variables that are not set.
	SecretValues map[string]string `json:"-"`
	// Network is the network for RUN commands. ExtraHosts entries are
	// "name:address".
	Network       string
	ExtraHosts    []string
	CacheFrom     []string
	SharedMemory  int64
	NoCache, Pull bool
	// Unknown lists the unsupported build keys, sorted.
	Unknown []string
	// Sensitive lists the project's sensitive files, in the context or not. At has the position of the build key,
	// for warnings. Gather sets neither.
	Sensitive []SensitiveFile `json:"-"`
	At        Warning         `json:"-"`
}

// readBuild reads a service's build key, which is a directory or a mapping.
func (b *builder) readBuild(service, image string, v *value) Build {
	out := Build{Service: service, Image: image, Context: ".", Dockerfile: "Dockerfile", Args: map[string]string{}}
	if v.kind == scalarKind {
		out.Context = b.buildPath(v)
	}
	for _, key := range v.names {
		if k := (buildKey{b, &out, key}); !k.text(v.get(key)) && !k.list(v.get(key)) {
			out.Unknown = append(out.Unknown, key)
		}
	}
	if platform := b.root.get("services").get(service).get("platform"); platform != nil && out.Platform == "" {
		out.Platform = platform.text
	}
	slices.Sort(out.Unknown)
	b.warnIgnoredBuildKeys(out, v)
	if !filepath.IsAbs(out.Context) && !isAddress(out.Context) {
		out.Context = filepath.Join(b.dir, out.Context)
	}
	return out
}

// buildPath returns a path that only a build reads. Unlike in other paths, "~" and $HOME are
// the home directory of the user who builds.
func (b *builder) buildPath(v *value) string {
	if !startsAtHome.MatchString(v.raw) {
		return v.text
	}
	return cmp.Or(b.home, homeDir) + strings.TrimPrefix(strings.TrimPrefix(v.text, homeDir), "~")
}

var startsAtHome = regexp.MustCompile(`^(~|\$HOME|\$\{HOME\})(/|$)`)

// isAddress reports whether a build context is a remote address rather than a
// directory.
func isAddress(context string) bool {
	return strings.Contains(context, "://") || strings.HasPrefix(context, "git@") || strings.HasPrefix(context, "github.com/")
}

// buildKey reads one key of build.
type buildKey struct {
	*builder
	out *Build
	key string
}

// text reads a single-valued key. It returns false for any other key.
func (k buildKey) text(v *value) bool {
	out := k.out
	key := k.key
	texts := map[string]*string{
		"dockerfile": &out.Dockerfile, "dockerfile_inline": &out.Inline, "target": &out.Target, "network": &out.Network,
	}
	flags := map[string]*bool{"no_cache": &out.NoCache, "pull": &out.Pull}
	switch {
	case v.kind != scalarKind:
		return false
	case key == "context":
		out.Context = k.buildPath(v)
	case texts[key] != nil:
		*texts[key] = v.text
	case flags[key] != nil && (v.text == "true" || v.text == "false"):
		*flags[key] = v.text == "true"
	case key == "shm_size":
		size, err := units.RAMInBytes(v.text)
		out.SharedMemory = size
		return err == nil
	default:
		return false
	}
	return true
}

// list reads a multi-valued key. It returns false for any other key.
func (k buildKey) list(v *value) bool {
	out := k.out
	key := k.key
	lists := map[string]*[]string{"tags": &out.Tags, "cache_from": &out.CacheFrom}
	switch {
	case v.kind == scalarKind:
		return false
	case key == "args":
		k.buildArgs(out.Args, v)
	case key == "labels":
		out.Labels = map[string]string{}
		k.buildArgs(out.Labels, v)
	case key == "secrets":
		return k.secrets(v)
	case key == "extra_hosts":
		out.ExtraHosts = buildHosts(v)
	case key == "platforms" && len(v.items) == 1:
		out.Platform = v.items[0].text
	case lists[key] != nil:
		for _, item := range v.items {
			*lists[key] = append(*lists[key], item.text)
		}
	default:
		return false
	}
	return true
}

// buildHosts converts all forms of extra_hosts to "name:address", the only form that
// Docker's API accepts.
func buildHosts(v *value) (all []string) {
	add := func(name, address string) { all = append(all, name+":"+strings.Trim(address, "[]")) }
	for _, item := range v.items {
		name, address, found := strings.Cut(item.text, "=")
		if !found {
			name, address, _ = strings.Cut(item.text, ":")
		}
		add(name, address)
	}
	for _, name := range v.names {
		field := v.get(name)
		if field.kind == scalarKind {
			add(name, field.text)
		}
		for _, item := range field.items {
			add(name, item.text)
		}
	}
	return all
}

// secrets resolves build secrets to files and values. It returns false if a secret has
// neither a file nor a variable.
func (k buildKey) secrets(v *value) bool {
	k.out.Secrets = map[string]string{}
	for _, item := range v.items {
		source := cmp.Or(item.get("source"), item)
		id := cmp.Or(item.get("target"), source).text
		secret := k.root.get("secrets").get(source.text)
		var path string
		switch file, variable := secret.get("file"), secret.get("environment"); {
		case file != nil:
			if path = k.buildPath(file); !filepath.IsAbs(path) {
				path = filepath.Join(k.dir, path)
			}
			k.out.Secrets[id] = k.actualPath(path)
		case variable == nil:
			return false
		default:
			// The lookup is not recorded, so that the value stays with the client.
			if text := cmp.Or(variable.given, k.env[variable.text]); text != "" {
				put(&k.out.SecretValues, id, text)
			}
		}
		put(&k.builtWith, source.text, path)
	}
	return true
}

// buildArgs reads a mapping or a list of NAME=value. An argument without a
// value takes its value from the environment.
func (b *builder) buildArgs(args map[string]string, v *value) {
	put := func(name, text string, given bool) {
		if !given {
			text, given = b.env.lookup(name)
		}
		if given {
			args[name] = text
		}
	}
	for _, name := range v.names {
		field := v.get(name)
		put(name, field.text, field.kind == scalarKind)
	}
	for _, item := range v.items {
		name, text, given := strings.Cut(item.text, "=")
		put(name, text, given)
	}
}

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
