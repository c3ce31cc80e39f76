package agent

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// byWorkingLinks sets aside the servers that cannot reach their database, if another server can.
func byWorkingLinks(c state.Cluster, all []served) (preferred []served, cutOff []lbconfig.Server) {
	for _, one := range all {
		if isCutOff(c, one.Instance) {
			cutOff = append(cutOff, one.server)
		} else {
			preferred = append(preferred, one)
		}
	}
	// A canary is too small to take all requests.
	if !slices.ContainsFunc(preferred, func(one served) bool { return !one.server.Canary }) {
		return all, nil
	}
	return preferred, cutOff
}

// isCutOff reports whether an instance cannot reach a working database of its project that it uses.
func isCutOff(c state.Cluster, i state.Instance) bool {
	h, _ := c.Hosts.Get(i.Host)
	return slices.ContainsFunc(h.BrokenLinks, func(database string) bool {
		// The instances on a database's own host are no better off while it is down.
		return c.ProjectOf(database) == c.ProjectOf(i.Service) && c.Working(database) > 0 &&
			state.RefersTo(c.For(i.Service).Spec, i.Service, database)
	})
}
