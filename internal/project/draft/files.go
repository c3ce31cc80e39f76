package draft

import (
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/draft/proxyconf"
)

// This file reads the Dockerfiles and proxy configuration next to a compose file.
// A file that cannot be read counts as unknown, and the notes report that.

// disk is the root file system. It has no files if FS is nil.
type disk struct{ fs.FS }

func (d disk) read(name string) (string, bool) {
	if d.FS == nil {
		return "", false
	}
	name = strings.TrimPrefix(name, "/")
	if info, err := fs.Stat(d.FS, name); err != nil || !info.Mode().IsRegular() || info.Size() > compose.MaxFileSize {
		return "", false
	}
	data, err := fs.ReadFile(d.FS, name)
	return string(text.EndLines(text.Decode(data))), err == nil
}

func (d disk) isFile(name string) bool {
	if d.FS == nil {
		return false
	}
	info, err := fs.Stat(d.FS, strings.TrimPrefix(name, "/"))
	return err == nil && !info.IsDir()
}

// placed is a file or directory of the host and its path in a container.
type placed struct{ source, target string }

// stage is the final stage of a Dockerfile.
type stage struct {
	found           bool
	from            string
	expose, volumes []string
	copies          []placed
}

// stage returns the stage of a Dockerfile that a build produces.
func (d disk) stage(b compose.Build) stage {
	text := b.Inline
	ok := b.Inline != ""
	if !ok {
		text, _ = d.read(path.Join(b.Context, b.Dockerfile))
	}
	s := stage{found: true}
	name := ""
	earlier := map[string]stage{}
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) < 2 || strings.Contains(line, "--from=") {
			continue
		}
		verb := strings.ToUpper(words[0])
		args := words[1:]
		for len(args) > 1 && strings.HasPrefix(args[0], "--") {
			args = args[1:]
		}
		switch {
		case verb == "FROM" && name != "" && name == b.Target:
			return s
		case verb == "FROM":
			earlier[name] = s
			name = ""
			if s, ok = earlier[args[0]]; !ok {
				s = stage{found: true, from: args[0]}
			}
			if len(args) == 3 {
				name = args[2]
			}
		case verb == "EXPOSE":
			s.expose = append(s.expose, args...)
		case verb == "VOLUME":
			s.volumes = append(s.volumes, strings.FieldsFunc(strings.Join(args, " "), func(c rune) bool { return strings.ContainsRune(`[]", `, c) })...)
		case verb == "COPY" && len(args) == 2:
			s.copies = append(s.copies, placed{path.Join(b.Context, args[0]), args[1]})
		}
	}
	return s
}

var proxyPath = regexp.MustCompile(`^/etc/(nginx|caddy)(/|$)|/nginx/conf(/|$)`)

func isProxyPath(name string) bool { return proxyPath.MatchString(name) }

var configName = regexp.MustCompile(`/(nginx\.conf|Caddyfile)$|\.d/[^/]+\.conf$|/sites-(enabled|available)/[^/]+$|\.template$`)

// proxyFiles maps the container paths of a proxy's configuration files to their
// text. Mounts hide the files of the image.
func (d disk) proxyFiles(s service) map[string]string {
	all := append([]placed{}, s.built.copies...)
	for _, m := range s.Container.Mounts {
		if m.Type == "bind" {
			all = append(all, placed{m.Source, m.Target})
		}
	}
	files := map[string]string{}
	for _, p := range all {
		if d.FS == nil || !isProxyPath(p.target) {
			continue
		}
		found := []placed{p, {p.source, path.Join(p.target, path.Base(p.source))}}
		for _, pattern := range []string{"*", "*/*"} {
			// The only possible error is a malformed pattern, which matches nothing.
			below, _ := fs.Glob(d.FS, path.Join(strings.TrimPrefix(p.source, "/"), pattern))
			for _, name := range below {
				found = append(found, placed{name, path.Join(p.target, strings.TrimPrefix("/"+name, p.source))})
			}
		}
		for i, f := range found {
			if !configName.MatchString(f.target) || (i == 1 && configName.MatchString(p.target)) {
				continue
			}
			if text, ok := d.read(f.source); ok {
				files[f.target] = text
			}
		}
	}
	return files
}

// proxyConfig returns the configuration of a proxy, and whether it was found.
func (d disk) proxyConfig(s service) (proxyconf.Config, bool) {
	files := d.proxyFiles(s)
	if text, ok := files["/etc/caddy/Caddyfile"]; ok {
		return proxyconf.Caddy(text, s.env()), true
	}
	var all strings.Builder
	main, custom := files["/etc/nginx/nginx.conf"]
	for _, name := range slices.Sorted(maps.Keys(files)) {
		// nginx reads conf.d only if the main file includes it.
		if !custom || !strings.Contains(name, "/conf.d/") || strings.Contains(main, "conf.d/") {
			all.WriteString(files[name] + "\n")
		}
	}
	c := proxyconf.Nginx(all.String(), s.env())
	return c, len(c.Sites) > 0
}

func (s service) env() map[string]string {
	env := map[string]string{}
	for _, pair := range s.Container.Environment {
		name, value, _ := strings.Cut(pair, "=")
		env[name] = value
	}
	return env
}
