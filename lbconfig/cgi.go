package lbconfig

import (
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// Protocols that pass a request to an instance as CGI variables.
const (
	ProtocolFastCGI = "fastcgi"
	ProtocolUWSGI   = "uwsgi"
)

// Defaults of FastCGI. The root is the working directory of the official PHP
// images.
const (
	DefaultFastCGIRoot  = "/var/www/html"
	DefaultFastCGIIndex = "index.php"
)

// FastCGI selects the script that handles a request. Only Index and Scripts
// ever run, so a file that a client uploads elsewhere cannot be executed.
type FastCGI struct {
	// Root is the document root inside the container.
	Root string `json:"root,omitempty"`
	// Index is the front controller, relative to Root. It handles every request
	// that names none of the Scripts.
	Index string `json:"index,omitempty"`
	// Scripts lists the other scripts that clients may request: a file such as
	// "/cron.php", the scripts in one directory such as "/*.php", or the scripts
	// in and below a directory such as "/wp-admin/".
	Scripts []string `json:"scripts,omitempty"`
}

// IsGateway reports whether the instances speak FastCGI or uwsgi.
func (i Ingress) IsGateway() bool {
	return i.Protocol == ProtocolFastCGI || i.Protocol == ProtocolUWSGI
}

// Parts of a script's path. A directory has no dot, because PHP would run
// "/a.jpg" if "/a.jpg/b.php" does not exist.
const (
	scriptDirs = `(?:[A-Za-z0-9_-]+/)*`
	scriptFile = `[A-Za-z0-9_-][A-Za-z0-9_.-]*\.php`
)

var (
	indexForm  = formUpTo(512, `^`+scriptDirs+`[A-Za-z0-9_-][A-Za-z0-9_.-]*$`)
	scriptForm = formUpTo(512, `^/`+scriptDirs+`(?:|\*\.php|`+scriptFile+`)$`)
)

// maxCGIHeader is the longest header name that fits into nginx's table of
// CGI variables, whose bucket size is fixed.
const maxCGIHeader = 46

func (i Ingress) validateCGI(p *problems) {
	fastCGI := i.Protocol == ProtocolFastCGI
	conflicts := map[string]bool{
		"static": len(i.Static) > 0, "timeouts.websocket": i.Timeouts.WebSocket != 0, "strip_prefix": fastCGI && i.StripPrefix,
	}
	for _, field := range slices.Sorted(maps.Keys(conflicts)) {
		if conflicts[field] {
			p.add(field, "cannot be combined with protocol: %s", i.Protocol)
		}
	}
	for n, f := range i.Files {
		if fastCGI && f.Fallback != "" {
			p.add(index("files", n)+".fallback", "cannot be combined with protocol: fastcgi, where fastcgi.index handles missing files")
		}
	}
	for _, name := range slices.Sorted(maps.Keys(i.RequestHeaders)) {
		if len(name) > maxCGIHeader {
			p.add("request_headers."+name, "the name has %d characters; at most %d with protocol: %s", len(name), maxCGIHeader, i.Protocol)
		}
	}
	if h := i.Health; (h.Type == HealthHTTP || h.Type == HealthGRPC) && i.checksOwnPort() {
		p.add("health.type", "port %d speaks %s, not %s: omit type, or set health.port", i.Port, i.Protocol, h.Type)
	}
}

// checksOwnPort reports whether the health check uses the port that serves
// requests.
func (i Ingress) checksOwnPort() bool { return i.Health.Port == 0 || i.Health.Port == i.Port }

func (i Ingress) validateFastCGI(p *problems) {
	f := i.FastCGI
	if i.Protocol != ProtocolFastCGI && (f.Root != "" || f.Index != "" || len(f.Scripts) > 0) {
		p.add("fastcgi", "has no effect without protocol: fastcgi")
	}
	if f.Root != "" && !isPath(f.Root) {
		p.add("fastcgi.root", notPath, f.Root)
	}
	if f.Index != "" && !indexForm.MatchString(f.Index) {
		p.add("fastcgi.index", "%q is not a file path inside root, such as index.php", f.Index)
	}
	for n, s := range f.Scripts {
		if !scriptForm.MatchString(s) {
			p.add(index("fastcgi.scripts", n), `%q: expected a script such as "/cron.php", the scripts in a directory such as "/*.php", or a directory tree such as "/wp-admin/"; directory names cannot contain dots`, s)
		}
	}
}

// scriptRoute holds the regular expressions that select a script. nginx and
// package regexp read them in the same way.
type scriptRoute struct {
	// Front is the path of the front controller.
	Front string
	// Script matches a script and, after it, the PATH_INFO.
	Script string
	// Directory matches a directory whose index.php is a script. It may be "".
	Directory string
	// Bare lists the directories that are redirected to their path with a slash.
	Bare []string
}

// route returns the scriptRoute of a valid FastCGI with defaults.
func (f FastCGI) route() scriptRoute {
	r := scriptRoute{Front: "/" + f.Index}
	scripts := []string{regexp.QuoteMeta(r.Front)}
	dirs := []string(nil)
	for _, s := range slices.Compact(slices.Sorted(slices.Values(f.Scripts))) {
		dir, file := path.Split(s)
		switch file {
		case "":
			scripts = append(scripts, dir+scriptDirs+scriptFile)
			dirs = append(dirs, dir+scriptDirs)
		case "*.php":
			scripts = append(scripts, dir+scriptFile)
		default:
			scripts = append(scripts, regexp.QuoteMeta(s))
		}
		if dir == "/" || (file != "" && file != "*.php" && file != "index.php") {
			continue
		}
		if file != "" {
			dirs = append(dirs, dir)
		}
		r.Bare = append(r.Bare, strings.TrimSuffix(dir, "/"))
	}
	// "$" would also match before a final line break.
	r.Script = `(?s)^(?<supervisord_script>` + strings.Join(scripts, "|") + `)(?<supervisord_info>/.*)?\z`
	if len(dirs) > 0 {
		r.Directory = `^(?<supervisord_directory>` + strings.Join(dirs, "|") + `)\z`
	}
	return r
}

// Script returns the script that nginx runs for a normalized request path, and
// the rest of the path. f must be valid.
func (f FastCGI) Script(uri string) (name, pathInfo string) {
	r := f.withDefaults().route()
	if m := regexp.MustCompile(r.Script).FindStringSubmatch(uri); m != nil {
		return m[1], m[2]
	}
	if uri != "/" && r.Directory != "" && regexp.MustCompile(r.Directory).MatchString(uri) {
		return uri + "index.php", ""
	}
	return r.Front, ""
}

func (f FastCGI) withDefaults() FastCGI {
	orDefault(&f.Root, DefaultFastCGIRoot)
	orDefault(&f.Index, DefaultFastCGIIndex)
	return f
}

// cgiView is the template view of a site that speaks FastCGI or uwsgi.
type cgiView struct {
	// Module is the prefix of nginx's directives for the protocol.
	Module string
	// Root and Route are set for FastCGI.
	Root  string
	Route *scriptRoute
}

// viewOfCGI returns nil for other protocols. i must have its defaults.
func viewOfCGI(i Ingress) *cgiView {
	switch i.Protocol {
	case ProtocolFastCGI:
		return &cgiView{Module: i.Protocol, Root: i.FastCGI.Root, Route: new(i.FastCGI.route())}
	case ProtocolUWSGI:
		return &cgiView{Module: i.Protocol}
	}
	return nil
}

// Module returns the prefix of the nginx directives that pass requests on.
func (v siteView) Module() string {
	if v.CGI != nil {
		return v.CGI.Module
	}
	return "proxy"
}

// Scripts returns the route of a FastCGI site, or nil.
func (v siteView) Scripts() *scriptRoute {
	if v.CGI == nil {
		return nil
	}
	return v.CGI.Route
}

// HasScripts reports whether the site or one of its parts speaks FastCGI, so
// that its directories may contain source code.
func (v siteView) HasScripts() bool {
	return v.Scripts() != nil || slices.ContainsFunc(v.Below, siteView.HasScripts)
}

// Variable returns the name of the CGI variable for a request header.
func (h header) Variable() string {
	return "HTTP_" + strings.ToUpper(strings.ReplaceAll(h.Name, "-", "_"))
}
