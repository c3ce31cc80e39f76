package resolve

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// fence separates a side project from the files of other projects.
type fence struct {
	Side
	// taken lists the files that other projects use outside of their directories.
	taken []string
}

func (s Side) fence(c state.Cluster) fence {
	f := fence{Side: s}
	for other := range c.Views() {
		if other.Scope() == c.Scope() {
			continue
		}
		f.taken = append(f.taken, other.Spec.Backup.Identity, other.Spec.Backup.S3Credentials)
		for _, m := range bindMounts(other.Spec) {
			if within(m.Target, "/run/secrets") {
				f.taken = append(f.taken, filepath.Clean(m.Source))
			}
		}
		if in := other.Spec.Inputs; in != nil {
			for _, file := range in.Files {
				if filepath.IsAbs(file.Name) && (file.Kind == state.InputEnv || file.Kind == state.InputSecret) {
					f.taken = append(f.taken, file.Name)
				}
			}
		}
	}
	return f
}

// foreign reports whether an absolute path, or the target of its symbolic links, belongs to another project.
func (f fence) foreign(path string) bool {
	if !filepath.IsAbs(path) {
		return false
	}
	path = filepath.Clean(path)
	target := resolved(path)
	if within(target, resolved(f.own.dir)) {
		return false
	}
	return within(path, f.main.dir) || within(target, resolved(f.main.dir)) ||
		slices.Contains(f.taken, path) || slices.Contains(f.taken, target)
}

// visible reports whether the daemon may read a path of this host for the project.
func (f fence) visible(path string) bool { return !f.own.side.Restricted && !f.foreign(path) }

// check returns an error if one of the paths belongs to another project. A restricted project
// cannot use host paths at all, and must not learn what they resolve to.
func (f fence) check(paths []string) error {
	if f.own.side.Restricted {
		return nil
	}
	if at := slices.IndexFunc(paths, f.foreign); at >= 0 {
		return fmt.Errorf("%s belongs to another project; give project %s its own, with a relative path that stays "+
			"inside the directory of the compose file", paths[at], f.own.side.Name)
	}
	return nil
}

// checkBundle rejects the files of other projects that a client on a host has read.
func (f fence) checkBundle(b state.Bundle) error {
	if b.Checkout != nil && len(b.Files) > 0 && !f.own.side.Restricted && resolved(b.Checkout.Dir) == resolved(f.main.dir) {
		return fmt.Errorf("%s has the main project's variables and secrets; deploy from another directory", f.main.dir)
	}
	var paths []string
	for _, file := range b.Files {
		paths = append(paths, file.Name)
	}
	return f.check(paths)
}

// explain returns the reason if a consulted file seemed to be missing because it belongs to another project.
func (f fence) explain(supplied view, consulted []string) error {
	return f.check(slices.DeleteFunc(consulted, func(path string) bool { return supplied[path] != nil }))
}

// nginxInclude matches the pattern of an include directive.
var nginxInclude = regexp.MustCompile(`(?m)(?:^|[;{}])\s*include\s+["']?([^\s;"']+)`)

// checkIncludes rejects a preview's site that includes a file of this host with an upstream's name. Only the
// names in the directives themselves are changed to the preview's, so the file would lead to production.
func (s Side) checkIncludes(spec state.Spec) error {
	for _, service := range spec.Services {
		if !s.own.side.Preview || service.Ingress == nil {
			continue
		}
		files, err := includedFiles(service)
		if err != nil {
			return err
		}
		if at := slices.IndexFunc(files, func(file string) bool { return upstreamName.Match(readDisk(file).data) }); at >= 0 {
			return fmt.Errorf("x-ingress.nginx of %s includes %s, which sends requests to another project; "+
				"move its directives into the project's own file", service.LocalName(), files[at])
		}
	}
	return nil
}

// includedFiles returns the files of this host that a site's directives include, directly or through other files.
func includedFiles(service state.Service) (files []string, err error) {
	for texts := []string{service.Ingress.Directives.Text}; len(texts) > 0; texts = texts[1:] {
		for _, m := range nginxInclude.FindAllStringSubmatch(texts[0], -1) {
			if !filepath.IsAbs(m[1]) {
				m[1] = filepath.Join("/etc/nginx", m[1])
			}
			found, err := filepath.Glob(m[1])
			if err != nil {
				return nil, fmt.Errorf("x-ingress.nginx of %s includes %s: %w", service.LocalName(), m[1], err)
			}
			for _, file := range found {
				if !slices.Contains(files, file) {
					files = append(files, file)
					texts = append(texts, string(readDisk(file).data))
				}
			}
		}
	}
	return files, nil
}

var upstreamName = regexp.MustCompile(`(?m)^[^#\n]*(://|_pass\s+["']?|\$\w+\s+["']?)service_`)

// fencedView is a view that has only the visible files of the host.
type fencedView struct {
	files   view
	visible func(path string) bool
}

func (v fencedView) has(name string) bool { return v.files["/"+name] != nil || v.visible("/"+name) }

// Open implements fs.FS.
func (v fencedView) Open(name string) (fs.File, error) {
	if !v.has(name) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return v.files.Open(name)
}

// Stat implements fs.StatFS.
func (v fencedView) Stat(name string) (fs.FileInfo, error) {
	if !v.has(name) {
		return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
	}
	return v.files.Stat(name)
}

// ReadDir implements fs.ReadDirFS.
func (v fencedView) ReadDir(name string) ([]fs.DirEntry, error) {
	if !v.has(name) {
		return nil, &fs.PathError{Op: "readdir", Path: name, Err: fs.ErrNotExist}
	}
	return v.files.ReadDir(name)
}
