package lbconfig

import (
	"bytes"
	"strings"
)

// BaseOptions holds the installation-specific values of nginx's main
// configuration file. They come from the installer, not from users. Paths must
// not contain "$".
type BaseOptions struct {
	// User is the account of the workers. If it is "", the directive is
	// omitted, for an nginx that does not run as root.
	User string
	// WorkerProcesses is a number or "auto".
	WorkerProcesses string
	// PIDFile and ErrorLog are paths.
	PIDFile, ErrorLog string
	// AccessLog is a path, or "" to disable the access log.
	AccessLog string
	// MimeTypes is the path of nginx's mime.types.
	MimeTypes string
	// Root is the directory of configuration generations. The main file
	// includes Root/current/*.conf.
	Root string
	// CacheDir is the directory for cached static responses.
	CacheDir string
	// TempDir is the directory for buffered bodies. "" selects nginx's
	// compiled-in paths.
	TempDir string
	// Modules is the glob pattern of the files that load nginx's modules. It
	// defaults to Debian's.
	Modules string
}

// DefaultBase returns the options for Debian's nginx running as a system
// service.
func DefaultBase() BaseOptions {
	return BaseOptions{
		User:            "www-data",
		WorkerProcesses: "auto",
		PIDFile:         "/run/nginx.pid",
		ErrorLog:        "/var/log/nginx/error.log",
		AccessLog:       "/var/log/nginx/access.log",
		MimeTypes:       "/etc/nginx/mime.types",
		Root:            "/etc/nginx/supervisord.d",
		CacheDir:        "/var/lib/nginx/supervisord",
	}
}

// Base returns nginx's main configuration file. It is installed once;
// everything that changes is in the files that it includes.
func Base(o BaseOptions) []byte {
	var b bytes.Buffer
	if o.WorkerProcesses == "" {
		o.WorkerProcesses = "auto"
	}
	if o.Modules == "" {
		o.Modules = "/etc/nginx/modules-enabled/*.conf"
	}
	o.Root = strings.TrimRight(o.Root, "/")
	// This cannot fail: the template only reads strings, all its branches are
	// tested, and bytes.Buffer returns no errors.
	if err := templates.ExecuteTemplate(&b, "base.tmpl", o); err != nil {
		panic(err)
	}
	return b.Bytes()
}
