package agent

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// This file judges a host without a leader, which never learns that it is lost.

// side is a set of hosts that reach each other.
type side map[string]bool

// withGateways adds the gateway of every other live host to the result of routedElsewhere. A gateway runs without
// its daemon, so a dial tells a partition from a daemon that is down.
func withGateways(at map[string][]string, c state.Cluster, host string) map[string][]string {
	for h := range c.Hosts.Values() {
		if gateway, ok := plan.Gateway(h); ok && h.Name != host && !h.IsLost() {
			at[h.Name] = append(at[h.Name], gateway.String())
		}
	}
	return at
}

// sideOf returns a host and the hosts that it reaches.
func sideOf(c state.Cluster, host string, unreachable []string) side {
	own := side{host: true}
	for name, addresses := range withGateways(routedElsewhere(c, host), c, host) {
		own[name] = slices.ContainsFunc(addresses, func(address string) bool { return !slices.Contains(unreachable, address) })
	}
	return own
}

// missedInMinority returns the services whose absence makes a host without a leader unfit, or nil.
//
// A host that reaches no majority is unfit if its side lacks a service that a site needs, and the other hosts can
// serve that site. The other hosts may be partitioned from each other too, which looks the same from here. So a side
// stays fit if it serves some sites, and no other host serves more alone.
func missedInMinority(c state.Cluster, cfg lbconfig.Config, host string, unreachable []string) []string {
	if _, live := c.LiveHost(host); !live || len(unreachable) == 0 {
		return nil
	}
	own := sideOf(c, host, unreachable)
	live := slices.DeleteFunc(c.PermanentHosts(), state.Host.IsLost)
	others := slices.DeleteFunc(slices.Clone(live), func(h state.Host) bool { return own[h.Name] })
	if 2*len(others) < len(live) {
		return nil
	}
	sites := needsOfSites(c, cfg)
	served := own.serves(c, sites)
	servesMore := func(h state.Host) bool { return side{h.Name: true}.serves(c, sites) > served }
	if served > 0 && !slices.ContainsFunc(others, servesMore) {
		return nil
	}
	missed := map[string]bool{}
	for _, needs := range sites {
		if slices.ContainsFunc(needs, func(s state.Service) bool { return own.withholds(c, s) }) {
			continue
		}
		for _, s := range needs {
			if !own.has(c, s) {
				missed[s.Name] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(missed))
}

// needsOfSites returns the result of needsOf for each public site that works.
func needsOfSites(c state.Cluster, cfg lbconfig.Config) (sites [][]state.Service) {
	for _, site := range cfg.Sites {
		isOpen := !site.Closed && !site.Ingress.IsOnlyInternal() && !c.InPreview(site.Service)
		if isOpen && c.Working(site.Service) > 0 {
			sites = append(sites, needsOf(c, site.Service))
		}
	}
	return sites
}

// needsOf returns a site's service, and the working databases and services with an ingress that it refers to, even
// indirectly. Other services, such as workers, may have no part in a request.
func needsOf(c state.Cluster, site string) (needs []state.Service) {
	spec := c.For(site).Spec
	found := []string{site}
	for n := 0; n < len(found); n++ {
		for other := range spec.Services {
			if !slices.Contains(found, other) && state.RefersTo(spec, found[n], other) {
				found = append(found, other)
			}
		}
		if s := spec.Services[found[n]]; (s.Database != nil || s.Ingress != nil) && c.Working(s.Name) > 0 {
			needs = append(needs, s)
		}
	}
	return needs
}

// serves counts the sites for which the side has every service.
func (hosts side) serves(c state.Cluster, sites [][]state.Service) (n int) {
	for _, needs := range sites {
		if !slices.ContainsFunc(needs, func(s state.Service) bool { return !hosts.has(c, s) }) {
			n++
		}
	}
	return n
}

// has reports whether a service works on the side without the other hosts.
func (hosts side) has(c state.Cluster, s state.Service) bool {
	for i := range c.Replicas(s.Name) {
		if i.Phase == state.Ready && hosts[i.Host] {
			return !hosts.losesToStandby(c, s)
		}
	}
	return false
}

// withholds reports whether the other hosts cannot run a service, because its data is on the side.
func (hosts side) withholds(c state.Cluster, s state.Service) bool {
	return hosts[c.HomeOf(s)] && !hosts.losesToStandby(c, s)
}

// losesToStandby reports whether a standby on another side may take over. The primary's lease then closes its port.
func (hosts side) losesToStandby(c state.Cluster, s state.Service) bool {
	p, paired := c.Pairs.Get(s.Name)
	return paired && p.CanFailOver(c) && !hosts[p.Standby.Host]
}
