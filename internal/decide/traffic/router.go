package traffic

import (
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Router finds the service of a logged request, including a request to a customer's domain.
type Router struct {
	sites   lbconfig.Router
	domains state.Table[state.Domain]
	// host is a hostname of the site that serves the domains, or "".
	host string
	// calls maps the client address of calls to their service.
	calls map[string]string
}

// NewRouter returns the Router of a state.
func NewRouter(c state.Cluster) Router {
	r := Router{domains: c.Domains, calls: map[string]string{}}
	var sites []lbconfig.Site
	for name, s := range c.Services() {
		if s.Ingress == nil {
			continue
		}
		sites = append(sites, lbconfig.Site{Service: name, Ingress: *s.Ingress})
		if s.IsInternal() {
			r.calls[lbconfig.CallAddress(name).String()] = name
		}
		if s.Project == "" && s.Ingress.Domains != nil && len(s.Ingress.Hosts) > 0 {
			r.host = s.Ingress.Hosts[0]
		}
	}
	r.sites = lbconfig.NewRouter(sites)
	return r
}

// OfRequest returns the service of a client's request, or "". The Host header of a call may name any site.
func (r Router) OfRequest(client, host, uri string) string {
	if lbconfig.IsCallAddress(client) {
		return r.calls[client]
	}
	return r.Service(host, uri)
}

// Service returns the service that handles uri on host, or "".
func (r Router) Service(host, uri string) string {
	service := r.sites.Service(host, uri)
	if service == "" && r.host != "" {
		if d, _ := r.domains.Get(host); d.Served() {
			return r.sites.Service(r.host, uri)
		}
	}
	return service
}
