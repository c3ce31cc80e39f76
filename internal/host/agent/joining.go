package agent

import (
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// predatesJoin reports whether c is from before the host joined. A new host
// replays the Raft log, and the instances of those early states are long gone.
func predatesJoin(c state.Cluster, host string) bool {
	_, registered := c.Hosts.Get(host)
	return !registered && c.Hosts.Len() > 0
}

// withoutForeignLoopback removes the servers that another host published on its
// loopback interface while it was alone. The leader replaces those instances when
// a second host joins. A site that has no other server is omitted until then, so
// that this host does not accept requests that it can only fail.
func withoutForeignLoopback(cfg lbconfig.Config, c state.Cluster, host string) lbconfig.Config {
	foreign := map[lbconfig.Server]bool{}
	for i := range c.Instances.Values() {
		owner, _ := c.Hosts.Get(i.Host)
		at, err := netip.ParseAddrPort(i.Address)
		own, ownErr := netip.ParseAddr(owner.Address)
		if i.Host != host && err == nil && ownErr == nil && at.Addr().IsLoopback() && !own.IsLoopback() {
			foreign[lbconfig.Server{Instance: i.Name, Address: i.Address}] = true
		}
	}
	if len(foreign) == 0 {
		return cfg
	}
	isForeign := func(s lbconfig.Server) bool {
		return foreign[lbconfig.Server{Instance: s.Instance, Address: s.Address}]
	}
	var sites []lbconfig.Site
	for _, site := range cfg.Sites {
		had := len(site.Servers)
		site.Servers = slices.DeleteFunc(slices.Clone(site.Servers), isForeign)
		site.Reserve = slices.DeleteFunc(slices.Clone(site.Reserve), isForeign)
		if had == 0 || len(site.Servers) > 0 {
			sites = append(sites, site)
		}
	}
	cfg.Sites = sites
	return cfg
}
