// Package frontpage requests the front pages of sites from their instances, as a visitor's browser would. That
// shows whether a site works even if it has no visitors. Package plan judges the responses.
package frontpage

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/url"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Visitor requests the front page of a site from an instance of that definition. An error means that nothing
// is known, as when the instance is unreachable from this host.
type Visitor func(ctx context.Context, site state.Service, i state.Instance) (plan.Visit, error)

// Over returns the Visitor that connects to the addresses that nginx uses.
func Over(p *probe.Prober) Visitor {
	return func(ctx context.Context, site state.Service, i state.Instance) (plan.Visit, error) {
		check := checkOf(site, i.Address)
		result, err := p.Probe(ctx, check)
		visit := plan.Visit{Path: check.Path, Status: result.Status, Loops: loops(check, result.Location)}
		if op, ok := errors.AsType[*net.OpError](err); errors.Is(err, probe.ErrTimeout) && (!ok || op.Op != "dial") {
			return visit, nil
		}
		return visit, err
	}
}

// checkOf returns a request for a site's front page that any response passes.
func checkOf(site state.Service, address string) probe.Check {
	in := *site.Ingress
	in.Health = lbconfig.Health{
		Path: "/", Status: "100-599", Timeout: min(cmp.Or(in.Timeouts.Read, lbconfig.DefaultRead), lbconfig.DefaultRead),
		Headers: map[string]string{"Accept": "text/html,*/*"},
	}
	if len(in.Paths) > 0 && !in.StripPrefix {
		in.Health.Path = in.Paths[0]
	}
	if in.HealthHost() == "" {
		in.Health.Host = site.Ingress.Health.Host
	}
	site.Ingress = &in
	check, _ := health.CheckOf(site, address, "")
	return check
}

// loops reports whether a redirect leads back to the same request. A site without TLS may be behind a
// load balancer that has it, so a redirect to another scheme is no loop.
func loops(check probe.Check, location string) bool {
	to, err := url.Parse(location)
	if err != nil || location == "" {
		return false
	}
	scheme := cmp.Or(check.Request.Headers["X-Forwarded-Proto"], "http")
	sameSite := (to.Scheme == "" || to.Scheme == scheme) && (to.Host == "" || strings.EqualFold(to.Host, check.Request.Host))
	return sameSite && cmp.Or(to.Path, "/") == check.Path && to.RawQuery == ""
}
