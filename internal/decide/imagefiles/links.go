package imagefiles

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// A copy has only the image's files. The container has others wherever a mount or a link into a mount is in the
// directory, and another entry must serve those.

// DanglingRecord is a PAX record in the archive of a copy. It marks a link whose target the image lacks.
const DanglingRecord = "SUPERVISORD.dangling"

// IsHidden reports whether nginx denies a relative path, such as .env.
func IsHidden(name string) bool {
	for part := range strings.SplitSeq(name, "/") {
		if strings.HasPrefix(part, ".") && part != ".well-known" {
			return true
		}
	}
	return false
}

// below returns the path of name relative to dir, which is "" for dir itself, and reports whether dir contains name.
func below(dir, name string) (rest string, contains bool) {
	rest, contains = strings.CutPrefix(path.Clean(name)+"/", strings.TrimSuffix(path.Clean(dir), "/")+"/")
	return strings.TrimSuffix(rest, "/"), contains
}

// UnservedLink returns the first of a copy's links whose files no entry serves. It is zero if there is none.
func UnservedLink(c state.Cluster, id string, links []state.ImageLink) state.ImageLink {
	for view := range c.Views() {
		for _, spec := range []state.Spec{view.Spec, view.Canary.Spec} {
			for _, s := range spec.Services {
				for _, f := range Entries(s) {
					if CopyID(s, f) != id {
						continue
					}
					if at := slices.IndexFunc(links, func(l state.ImageLink) bool { return whyUnserved(spec, s, f, l) != "" }); at >= 0 {
						return links[at]
					}
				}
			}
		}
	}
	return state.ImageLink{}
}

// whyUnserved describes how clients would miss the files behind a link in an entry's directory, or returns "".
func whyUnserved(spec state.Spec, s state.Service, f lbconfig.Files, l state.ImageLink) string {
	if l.Name == "" || isCovered(s, f, l.Name) {
		return ""
	}
	var innermost state.Mount
	for _, m := range s.Container.Mounts {
		if _, contains := below(m.Target, l.Target); contains && m.Type != "tmpfs" && len(m.Target) > len(innermost.Target) {
			innermost = m
		}
	}
	_, coversDir := below(innermost.Target, f.ImageDir)
	if innermost.Target != "" && !coversDir {
		rest, _ := below(innermost.Target, l.Target)
		return fmt.Sprintf("%s is a link to %s, which is mounted: %s", l.Name, l.Target, remedy(spec, f.Path+l.Name, innermost, rest))
	}
	if l.Dangling {
		return fmt.Sprintf("%s is a link to %s, which the image lacks: correct or remove the link, or add {path: %s/, dir: VOLUME} to x-ingress.files",
			l.Name, l.Target, f.Path+l.Name)
	}
	return ""
}

// unservedMount describes a mount in an entry's directory whose files clients would miss, or returns "".
func unservedMount(spec state.Spec, s state.Service, f lbconfig.Files) string {
	for _, m := range s.Container.Mounts {
		name, inside := below(f.ImageDir, m.Target)
		if inside && name != "" && m.Type != "tmpfs" && !IsHidden(name) && !isCovered(s, f, name) {
			return fmt.Sprintf("%s is mounted, so the image lacks its content: %s", m.Target, remedy(spec, f.Path+name, m, ""))
		}
	}
	return ""
}

// isCovered reports whether another entry or a cache rule takes the requests for a name in an entry's directory.
func isCovered(s state.Service, f lbconfig.Files, name string) bool {
	takes := func(prefix string) bool {
		_, contains := below(prefix, f.Path+name)
		return contains && len(prefix) > len(f.Path)
	}
	return slices.ContainsFunc(s.Ingress.Files, func(other lbconfig.Files) bool { return takes(other.Path) }) ||
		slices.ContainsFunc(s.Ingress.Static, func(rule lbconfig.Static) bool { return takes(rule.Path) })
}

// remedy returns the change that serves a URL's path from the relative path rest in a mount.
func remedy(spec state.Spec, url string, m state.Mount, rest string) string {
	isFile := path.Ext(url) != ""
	switch {
	case isFile && m.Type == "bind", m.Copy.ID != "":
		return fmt.Sprintf("to let the service serve it, add {path: %s, max_age: 1s} to x-ingress.static, or choose an image_dir without it", url)
	case m.Type == "bind":
		return fmt.Sprintf("add {path: %s/, dir: %s} to x-ingress.files", url, path.Join(m.Source, rest))
	}
	volume := "NAME"
	for key, v := range spec.Volumes {
		if v.Name == m.Source {
			volume = state.Unqualify(projectOf(spec), key)
		}
	}
	entry := fmt.Sprintf("path: %s/, dir: %s", url, volume)
	if subpath := path.Join(m.Subpath, rest); subpath != "" {
		entry += ", subpath: " + subpath
	}
	if volume == "NAME" {
		return fmt.Sprintf("give the volume a name, and add {%s} to x-ingress.files", entry)
	}
	return fmt.Sprintf("add {%s} to x-ingress.files", entry)
}

func projectOf(spec state.Spec) string {
	for _, s := range spec.Services {
		return s.Project
	}
	return ""
}
