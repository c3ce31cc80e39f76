package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// withSticky makes web sticky in some scenarios, from a separate random stream.
func withSticky(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 8)); g.chance(0.3) || forced {
		keys := composeKeys{}
		keys.set("web", "x-ingress.sticky.cookie", "session")
		sc.project = sc.project.with(keys)
	}
	return sc
}

// checkSticky checks that a client whom one nginx binds to a new instance can reach the instance
// through every other nginx. A host that lags for longer than a few seconds is not waited for.
func (w *world) checkSticky(c state.Cluster) {
	const lag = 4 * time.Second
	for i := range c.Instances.Values() {
		s, _ := c.ServiceOf(i)
		if i.Phase != state.Ready || s.Ingress == nil || s.Ingress.StickyCookie == "" || time.Since(i.PhaseAt).Abs() > lag {
			continue
		}
		var binds, lacks, retains string
		for _, h := range w.hosts {
			known, registered := c.Hosts.Get(h.name)
			if !registered || known.IsLost() || w.machines[h].away {
				continue
			}
			servers := stickyServers(h.balance.Config(), i.Service)
			isOlder := func(s lbconfig.Server) bool { return !s.Joining && s.Instance != i.Name }
			switch at := slices.IndexFunc(servers, func(s lbconfig.Server) bool { return s.Instance == i.Name }); {
			case at < 0 && len(servers) > 0 && known.Routes < i.PhaseIndex:
				lacks = h.name
			case at >= 0 && servers[at].Address == i.Address && !servers[at].Joining && slices.ContainsFunc(servers, isOlder):
				if i.Host == h.name && known.Routes < i.PhaseIndex && time.Since(w.machines[h].awayAt) <= lag {
					retains = h.name
				} else {
					binds = h.name
				}
			}
		}
		if retains != "" && lacks != "" {
			w.fail("returning-host-binds-clients", "%s binds clients to %s, and %s would move them", retains, i.Name, lacks)
		}
		if binds != "" && lacks != "" {
			w.fail("sticky-client-stays", "%s binds clients to %s, and %s would move them", binds, i.Name, lacks)
		}
	}
}

// checkStickyReturn checks that a host that has returned binds no clients to instances that other hosts have dropped.
func (w *world) checkStickyReturn(c state.Cluster, host string) {
	for i := range c.Instances.Values() {
		if i.Host != host {
			continue
		}
		isInstance := func(s lbconfig.Server) bool { return s.Instance == i.Name }
		if !slices.ContainsFunc(stickyServers(w.hostNamed(host).balance.Config(), i.Service), isInstance) {
			continue
		}
		for _, h := range w.hosts {
			servers := stickyServers(h.balance.Config(), i.Service)
			if !w.machines[h].away && len(servers) > 0 && !slices.ContainsFunc(servers, isInstance) {
				w.fail("returning-host-binds-clients", "%s binds clients to %s, and %s would move them", host, i.Name, h.name)
			}
		}
	}
}

func stickyServers(config lbconfig.Config, service string) (servers []lbconfig.Server) {
	for _, site := range config.Sites {
		if site.Service == service && site.Ingress.StickyCookie != "" {
			servers = site.Servers
		}
	}
	return servers
}
