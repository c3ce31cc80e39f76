package agent

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// withLastResorts gives each site without servers the instances that failed only because their host was
// lost. It omits the unreachable addresses, so that clients do not wait for a host that is really down.
func withLastResorts(cfg lbconfig.Config, c state.Cluster, unreachable []string) lbconfig.Config {
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		if len(site.Servers) > 0 {
			continue
		}
		for i := range c.Replicas(site.Service) {
			if c.IsLastResort(i) && !slices.Contains(unreachable, i.Address) {
				server := lbconfig.Server{Instance: i.Name, Address: i.Address, Definition: i.Revision}
				cfg.Sites[n].Servers = append(cfg.Sites[n].Servers, server)
			}
		}
	}
	return cfg
}
