package health

import (
	"cmp"
	"net/url"

	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/lbconfig"
)

// passingStatuses returns Health.Status. Without a path, a FastCGI or uwsgi
// check requests "/", which a working application may not have or may protect.
func passingStatuses(in lbconfig.Ingress) string {
	if in.IsGateway() && in.Health.Path == "" {
		return cmp.Or(in.Health.Status, "200-499")
	}
	return in.Health.Status
}

// scriptOf returns the script that nginx would run for the check's path.
func scriptOf(in lbconfig.Ingress) probe.Script {
	if in.HealthType() != lbconfig.ProtocolFastCGI {
		return probe.Script{}
	}
	uri := "/"
	// The check itself reports a path that cannot be parsed.
	if u, err := url.ParseRequestURI(in.Health.Path); err == nil {
		uri = u.Path
	}
	name, pathInfo := in.FastCGI.Script(uri)
	return probe.Script{Root: in.WithDefaults().FastCGI.Root, Name: name, PathInfo: pathInfo}
}
