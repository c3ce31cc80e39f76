package lbconfig

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Instances returns the contents of the file named by Config.Instances: the
// servers of all sites. The Config must be valid.
func Instances(c Config) []byte {
	var b strings.Builder
	lines := 0
	list := func(name string, servers []Server) {
		fmt.Fprintf(&b, "site %s\n", name)
		lines++
		for _, s := range sortedServers(servers) {
			ap, err := netip.ParseAddrPort(s.Address)
			if err != nil {
				continue // unreachable after sortedServers
			}
			host := ap.Addr().String()
			if ap.Addr().Is6() {
				host = "[" + host + "]"
			}
			kind := "server"
			if s.Canary {
				kind = "canary"
			}
			fmt.Fprintf(&b, "%s %s:%d %d\n", kind, host, ap.Port(), s.Weight)
			lines++
		}
	}
	unobserved := c.unobserved()
	for _, site := range sortedSites(c.Sites) {
		list(site.Service, forNewClients(site))
		listNear(site, list)
		// The entries below also have the form of sites.
		listAvoidance(site, unobserved[site.Service], list)
		listRelease(site, list)
		for _, p := range pinsOf(site) {
			list(fmt.Sprintf("_p%s.%s", p.Token, site.Service), []Server{p.Server})
		}
		for n, servers := range definitions(withAssetsOfReserve(site)) {
			list(fmt.Sprintf("_d%d.%s", n, site.Service), servers)
		}
		if site.Sleep.Timeout > 0 {
			list(c.sleepEntry(site), nil)
			for _, rule := range sleepRules(site) {
				list(rule, nil)
			}
		}
	}
	// So do the direct routes.
	for _, route := range c.Direct {
		if entry := route.entry(); entry != "" {
			b.WriteString(entry)
			lines += directRouteLines
		}
	}
	fmt.Fprintf(&b, "end %d\n", lines)
	return []byte(b.String())
}

// listNear adds the servers in this host's zone to the list of instances.
func listNear(site Site, list func(name string, servers []Server)) {
	limit := DefaultZoneLimit
	if site.Ingress.ZoneLimit != nil {
		limit = *site.Ingress.ZoneLimit
	}
	near := slices.DeleteFunc(slices.Clone(site.Servers), func(s Server) bool { return !s.Near })
	if limit > 0 && len(near) > 0 && len(near) < len(site.Servers) {
		// The near servers have the form of another site, because the balancer of
		// an earlier version reads the list until nginx is reloaded.
		list(fmt.Sprintf("_%d.%s", limit, site.Service), near)
	}
}
