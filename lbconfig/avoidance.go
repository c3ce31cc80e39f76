package lbconfig

import "slices"

// StrikesPath is the path at Config.Wake to which nginx posts its evidence on instances, for the nginx of the other
// hosts. The daemon responds with 202 if there are any.
const StrikesPath = "/.supervisord/strikes"

// MaxStrikes is the maximum size of that evidence, in bytes.
const MaxStrikes = 64 << 10

// MaxStrikes returns the constant for common.tmpl.
func (commonView) MaxStrikes() int { return MaxStrikes }

// SiteCondition is nginx's report on a site whose responses the Lua balancer observes.
type SiteCondition struct {
	// Avoided is keyed by Server.Address.
	Avoided map[string]AvoidedServer `json:"avoided"`
	Queue   SiteQueue                `json:"queue"`
}

// AvoidedServer is the evidence against a server that nginx avoids.
type AvoidedServer struct {
	// Symptom is "errors", "hangs" or "slow".
	Symptom string `json:"symptom"`
	// Hurt is the number of requests with a symptom.
	Hurt int `json:"hurt"`
	// Seconds is the time from the start of the avoidance to the latest test that the server failed.
	Seconds float64 `json:"seconds"`
}

// hasCustomFilter reports whether a site's server block may have the operator's header filter. A block
// has only one, so the balancer cannot observe the responses there.
func (c Config) hasCustomFilter(s Site) bool {
	return c.Supplement.HeaderFilter || maySet(s.Ingress.Directives.Text, "header_filter_by_lua")
}

// unobserved returns the set of services that get requests through a server block with a custom filter.
func (c Config) unobserved() map[string]bool {
	services := map[string]bool{}
	for _, filtered := range c.Sites {
		if !c.hasCustomFilter(filtered) {
			continue
		}
		hosts := hostsKey(filtered)
		for _, s := range c.Sites {
			if !services[s.Service] && (hostsKey(s) == hosts || passesTo(filtered.Ingress.Directives.Text, s.Service)) {
				services[s.Service] = true
			}
		}
	}
	return services
}

// listAvoidance adds the entries that avoid.lua needs to the list of instances.
func listAvoidance(site Site, unobserved bool, list func(name string, servers []Server)) {
	if unobserved {
		list("_unobserved."+site.Service, nil)
	}
	if site.Ingress.Health.IgnoreErrors {
		list("_tolerant."+site.Service, nil)
	}
	if len(site.Reserve) > 0 {
		list("_reserve."+site.Service, site.Reserve)
	}
	if len(site.Unreachable) > 0 {
		list("_unreachable."+site.Service, site.Unreachable)
	}
	if trial := slices.DeleteFunc(slices.Clone(site.Servers), func(s Server) bool { return !s.Trial }); len(trial) > 0 {
		list("_trial."+site.Service, trial)
	}
}

// withAssetsOfReserve returns a site whose reserve also serves the assets of the pages that it serves.
func withAssetsOfReserve(site Site) Site {
	for _, s := range site.Reserve {
		if !slices.ContainsFunc(site.Leaving, func(other Server) bool { return other.Address == s.Address }) {
			site.Leaving = append(slices.Clip(site.Leaving), s)
		}
	}
	return site
}
