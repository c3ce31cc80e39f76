package agent

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// withZone returns cfg with the healthy servers in a host's zone marked as near.
func withZone(cfg lbconfig.Config, c state.Cluster, host string) lbconfig.Config {
	zoneOf := func(name string) string {
		h, _ := c.Hosts.Get(name)
		return h.Labels[state.LabelZone]
	}
	zone := zoneOf(host)
	if zone == "" {
		return cfg
	}
	near := map[string]bool{}
	elsewhere := false
	for i := range c.Instances.Values() {
		if zoneOf(i.Host) != zone {
			elsewhere = true
		} else if i.Phase == state.Ready && i.Unhealthy == "" {
			near[i.Address] = true
		}
	}
	if !elsewhere {
		return cfg
	}
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		servers := slices.Clone(site.Servers)
		for k := range servers {
			servers[k].Near = near[servers[k].Address]
		}
		cfg.Sites[n].Servers = servers
	}
	return cfg
}
