package agent

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// joinLimit is how long a silent host keeps new clients away from a new instance of a sticky site.
const joinLimit = 5 * time.Second

// withJoining marks the servers of sticky sites that another host's nginx has yet to confirm. That
// nginx would move their clients. until is when the first mark expires, or zero.
func withJoining(cfg lbconfig.Config, c state.Cluster, host string, now time.Time) (_ lbconfig.Config, until time.Time) {
	confirmed := c.Index
	for h := range c.Hosts.Values() {
		if h.Name != host && !h.IsLost() {
			confirmed = min(confirmed, h.Routes)
		}
	}
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		if site.Ingress.StickyCookie == "" {
			continue
		}
		servers := slices.Clone(site.Servers)
		for i := range c.Of(site.Service) {
			at := slices.IndexFunc(servers, func(s lbconfig.Server) bool { return s.Instance == i.Name && s.Address == i.Address })
			end := i.PhaseAt.Add(joinLimit)
			isNew := i.Phase == state.Ready && i.PhaseIndex > confirmed
			if at < 0 || !isNew || !now.Before(end) {
				continue
			}
			servers[at].Joining = true
			if until.IsZero() || end.Before(until) {
				until = end
			}
		}
		cfg.Sites[n].Servers = servers
	}
	return cfg, until
}
