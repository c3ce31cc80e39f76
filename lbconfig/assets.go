package lbconfig

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
)

// definitions groups a site's servers, including the leaving ones, by Server.Definition.
// It returns nil unless an asset that one group lacks can be requested from another.
func definitions(site Site) [][]Server {
	if len(site.Servers) == 0 || site.Ingress.Protocol == ProtocolGRPC {
		return nil
	}
	byDefinition := map[string][]Server{}
	for _, s := range slices.Concat(site.Servers, site.Leaving) {
		byDefinition[s.Definition] = append(byDefinition[s.Definition], s)
	}
	if len(byDefinition) < 2 {
		return nil
	}
	var groups [][]Server
	for _, definition := range slices.Sorted(maps.Keys(byDefinition)) {
		groups = append(groups, sortedServers(byDefinition[definition]))
	}
	return groups
}

// assetsView holds the upstreams for the assets of a site with several definitions, if
// nginx does the balancing. nginx retries a 404 on every server of an upstream.
type assetsView struct {
	// Routes has an upstream for each server. It is empty if the site binds clients.
	Routes []assetRoute
	// Bound lists the servers of the only upstream of a site that binds clients. The
	// client's own server must come first, and only nginx can compute which one that is.
	// A missing asset may therefore be tried on every server.
	Bound []Server
}

// assetRoute is an upstream that has one server of each definition.
type assetRoute struct {
	// Share is the route's fraction of the requests, in the syntax of split_clients.
	Share string
	// First gets the request, and Others get it in turn after a 404.
	First  string
	Others []string
}

func viewOfAssets(site Site) *assetsView {
	groups := definitions(site)
	if groups == nil {
		return nil
	}
	if site.Ingress.BindsClients() {
		return &assetsView{Bound: sortedServers(slices.Concat(site.Servers, site.Leaving))}
	}
	servers := sortedServers(site.Servers)
	total := 0
	for _, s := range servers {
		total += s.Weight
	}
	var routes []assetRoute
	for n, s := range servers {
		// split_clients has a resolution of 0.01% and rejects a share of 0.
		share := 10_000 * s.Weight / total
		if share == 0 && n < len(servers)-1 {
			continue
		}
		route := assetRoute{Share: fmt.Sprintf("%d.%02d%%", share/100, share%100), First: s.Address}
		for _, group := range groups {
			if group[0].Definition != s.Definition {
				route.Others = append(route.Others, group[n%len(group)].Address)
			}
		}
		routes = append(routes, route)
	}
	routes[len(routes)-1].Share = "*"
	return &assetsView{Routes: routes}
}

// ForAssets returns the view for the locations that serve only assets.
func (v siteView) ForAssets() siteView {
	v.RetriesMissing = true
	return v
}

// AssetLocation returns the name of the location for assets. static is the index of
// their cache rule, or -1 if they have none.
func (v siteView) AssetLocation(static int) string {
	if static < 0 {
		return "@assets" + v.Suffix
	}
	return "@cached_assets_" + strconv.Itoa(static)
}

// AssetLocations returns a location without a cache rule, and one for each rule.
func (v siteView) AssetLocations() []location {
	all := []location{{Static: -1}}
	for n, rule := range v.Static {
		all = append(all, location{Static: n, MaxAge: rule.MaxAge})
	}
	return all
}

// Uncached returns the view of a location that has no cache rule.
func (v siteView) Uncached() locationView { return in(v, location{Static: -1}) }
