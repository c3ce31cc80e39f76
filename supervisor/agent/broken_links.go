package agent

import (
	"slices"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/internal/containers/depends"
	"github.com/supervisord/supervisord/supervisor/state"
)

// withWorkingLinks moves the servers that cannot reach their database to a site's reserve, if another server can.
func withWorkingLinks(c state.Cluster, site lbconfig.Site) lbconfig.Site {
	cutOff := map[string]bool{}
	for i := range c.Of(site.Service) {
		h, _ := c.Hosts.Get(i.Host)
		cutOff[i.Name] = slices.ContainsFunc(h.BrokenLinks, func(database string) bool {
			// The instances on a database's own host are no better off while it is down.
			return depends.Refers(c.For(site.Service).Spec, site.Service, database) && c.Working(database) > 0
		})
	}
	var linked, others []lbconfig.Server
	for _, s := range site.Servers {
		if cutOff[s.Instance] {
			others = append(others, s)
		} else {
			linked = append(linked, s)
		}
	}
	// A canary is too small to take all requests.
	if len(others) > 0 && slices.ContainsFunc(linked, func(s lbconfig.Server) bool { return !s.Canary }) {
		site.Servers, site.Reserve = linked, slices.Concat(site.Reserve, others)
	}
	return site
}
