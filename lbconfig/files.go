package lbconfig

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// Files is a path that nginx serves from a directory, without an instance.
type Files struct {
	// Path is a prefix that ends with "/". "/" covers the entire site.
	Path string `json:"path"`
	// Dir is an absolute path. nginx must be able to read it, unless Site.Directories lists the entry.
	Dir string `json:"dir"`
	// ImageDir is an absolute path in the service's image. Each host then sets Dir to its copy of that directory.
	// While Dir is empty, the entry has no effect.
	ImageDir string `json:"image_dir,omitempty"`
	// MaxAge is how long clients may cache a non-HTML file. If it is 0, they
	// revalidate on every use, as they always do for HTML.
	MaxAge time.Duration `json:"max_age,omitzero"`
	// Fallback is the file served for missing paths, such as "index.html" for a
	// single-page application. If it is empty, they get 404.
	Fallback string `json:"fallback,omitempty"`
}

// Directory describes the Dir of an entry of Files that Config.FileServer can serve. That server gets the requests
// whenever nginx cannot enter the directory.
type Directory struct {
	// Base is Dir, or a parent in which containers write. nginx follows no symbolic link below it.
	Base string
	// Remote is set if the files are on another host. This host's directory is ignored then.
	Remote bool
	// Private is set if nginx is not expected to have access, as in Docker's directory.
	Private bool
}

// The headers that name the entry of Files in a request to Config.FileServer.
const (
	FilesServiceHeader = "X-Supervisord-Service"
	FilesPathHeader    = "X-Supervisord-Path"
)

// FileServerPatience is how long a request for a file waits for a daemon that restarts. If an application gets the
// requests for missing files, only paths with an extension wait, so that its pages never do.
const FileServerPatience = 10 * time.Second

func (s Site) validateDirectories(p *problems) {
	for n, f := range s.Ingress.Files {
		if d, listed := s.Directories[f.Path]; listed && !isDirectory(d.Base) {
			p.add(index("files", n)+".dir", notPath, d.Base)
		}
	}
}

// Rooted reports whether files serve every request that no other path matches.
func (i Ingress) Rooted() bool {
	return slices.ContainsFunc(i.Files, func(f Files) bool { return f.Path == "/" })
}

func (i Ingress) validateFiles(p *problems) {
	if len(i.Files) > 0 && len(i.Paths) > 0 {
		p.add("files", "cannot be combined with paths: set it on the service that serves the rest of the hostname")
	}
	seen := map[string]bool{}
	for _, s := range i.Static {
		seen[strings.TrimSuffix(s.Path, "/")] = true
	}
	for n, f := range i.Files {
		at := index("files", n)
		key := strings.TrimSuffix(f.Path, "/")
		switch {
		case !staticForm.MatchString(f.Path) || !strings.HasSuffix(f.Path, "/"):
			p.add(at+".path", `%q is not a valid path: expected letters, digits and any of ._~/@:+,- between "/" and "/"`, f.Path)
		case strings.Contains(f.Path, "//") || hasDotSegment(f.Path):
			p.add(at+".path", "%q can never match: it has an empty, \".\" or \"..\" segment", f.Path)
		case seen[key]:
			p.add(at+".path", "%q is listed twice", f.Path)
		}
		seen[key] = true
		if (f.Dir != "" || f.ImageDir == "") && !isDirectory(f.Dir) {
			p.add(at+".dir", notPath, f.Dir)
		}
		if f.ImageDir != "" && !isDirectory(f.ImageDir) {
			p.add(at+".image_dir", notPath, f.ImageDir)
		}
		if f.Fallback != "" && (!staticForm.MatchString("/"+f.Fallback) || strings.HasPrefix(f.Fallback, "/") || hasDotSegment(f.Fallback)) {
			p.add(at+".fallback", "%q is not a file path inside dir, such as index.html", f.Fallback)
		}
		within(p, at+".max_age", f.MaxAge, time.Second, 365*24*time.Hour)
	}
}

func isDirectory(name string) bool { return isPath(name) && name != "/" }

// Rooted is like Ingress.Rooted, but counts only the entries that have a directory.
func (v ownView) Rooted() bool {
	return slices.ContainsFunc(v.Files, func(f filesView) bool { return f.Path == "/" })
}

// filesView is the template view of Files.
type filesView struct {
	Files
	Directory
	Modifier string
	N        int // index within the site
	// Server is the socket of the file server, or "" if nginx alone serves the entry.
	Server string
}

// PatienceSeconds returns FileServerPatience for Lua.
func (filesView) PatienceSeconds() float64 { return FileServerPatience.Seconds() }

// FallsThrough reports whether the application gets the requests for missing files.
func (f filesIn) FallsThrough() bool { return f.Site.CGI != nil && f.Files.Fallback == "" }

// Untried returns the condition that no instance has been tried for a request.
func (v siteView) Untried() string {
	if v.CGI != nil && slices.ContainsFunc(v.Files, func(f filesView) bool { return f.Server != "" }) {
		return `$upstream_addr ~ "^(?:unix:[^:]+(?:: )?)*$"`
	}
	return `$upstream_addr = ""`
}

func viewsOfFiles(s Site, c Config) []filesView {
	var views []filesView
	for n, f := range slices.SortedFunc(slices.Values(s.Ingress.Files), func(a, b Files) int { return cmp.Compare(a.Path, b.Path) }) {
		if f.Dir == "" {
			continue
		}
		v := filesView{Files: f, Base: f.Dir, N: n, Modifier: "^~ "}
		if d, listed := s.Directories[f.Path]; listed && c.FileServer != "" {
			v.Directory, v.Server = d, c.FileServer
		}
		if f.Path == "/" {
			v.Modifier = ""
		}
		views = append(views, v)
	}
	return views
}
