// Package publish keeps the cluster's public address pointed at healthy hosts, through
// DNS records or a program that moves a floating IP.
package publish

import (
	"net/netip"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Clients cache DNS responses, so a host is published only once it has proven stable.
const (
	// withdrawAfter is how long a host's nginx must be down before the host is withdrawn.
	// It outlasts a restart of nginx.
	withdrawAfter = 5 * time.Second
	// publishAfter is how long a host must be healthy before it is added to others.
	publishAfter = 30 * time.Second
)

// health is whether a host serves clients, and since when the leader has observed that.
type health struct {
	serves bool
	since  time.Time
	// outdated is set if the host's nginx runs but cannot load a new configuration, or lacks files.
	outdated bool
}

// observe returns the health of every host, given the previous result.
func observe(v problems.View, was map[string]health) map[string]health {
	all := map[string]health{}
	for h := range v.Cluster.Hosts.Values() {
		facts, reported := v.Facts[h.Name]
		// A new leader has no reports yet, which says nothing against a published host.
		known := reported || slices.Contains(v.Cluster.Publication.Hosts, h.Name)
		runs := known && !h.IsLost() && !facts.NginxDown() && !facts.CannotServe()
		outdated := h.NginxError != "" || lacksFiles(v.Cluster, h)
		now := health{serves: runs && !outdated, since: v.Now, outdated: runs && outdated}
		if before, ok := was[h.Name]; ok && before.serves == now.serves {
			now.since = before.since
		}
		all[h.Name] = now
	}
	return all
}

// lacksFiles reports whether a host cannot copy the files that the main project's sites already refer to.
func lacksFiles(c state.Cluster, h state.Host) bool {
	for _, s := range c.Spec.Services {
		onHost := func(f imagefiles.Failure) bool { return f.Host == h.Name }
		if c.Rollout.Revision == 0 && slices.ContainsFunc(imagefiles.Failures(c, s), onHost) {
			return true
		}
	}
	return false
}

// candidates returns the hosts that may be published, by name.
func candidates(c state.Cluster) []state.Host {
	a := c.Spec.PublicAddress
	var all []state.Host
	for _, h := range c.PermanentHosts() {
		if (len(a.Hosts) == 0 || slices.Contains(a.Hosts, h.Name)) && (len(a.Exec) > 0 || len(h.PublicIPs()) > 0) {
			all = append(all, h)
		}
	}
	return all
}

// decide returns the hosts that the address should point to. There are none if no
// candidate's nginx runs, and the address is then left as it is.
func decide(c state.Cluster, healths map[string]health, now time.Time) state.PlanPublication {
	a := c.Spec.PublicAddress
	if a == nil {
		return state.PlanPublication{}
	}
	var staying, stable, fresh, draining, outdated []string
	for _, h := range candidates(c) {
		health := healths[h.Name]
		published := slices.Contains(c.Publication.Hosts, h.Name)
		age := now.Sub(health.since)
		switch {
		case !health.serves && (!published || h.IsLost() || age >= withdrawAfter):
			if health.outdated && !h.Draining {
				outdated = append(outdated, h.Name)
			}
		case h.Draining:
			draining = append(draining, h.Name)
		case published:
			staying = append(staying, h.Name)
		case age >= publishAfter:
			stable = append(stable, h.Name)
		default:
			fresh = append(fresh, h.Name)
		}
	}
	// A new, draining or outdated host is better than none.
	hosts := slices.Concat(staying, stable)
	if len(hosts) == 0 {
		hosts = fresh
	}
	if len(hosts) == 0 {
		hosts = draining
	}
	if len(hosts) == 0 {
		hosts = outdated
	}
	if len(a.Exec) > 0 {
		return state.PlanPublication{Hosts: holder(hosts, c.Publication.Hosts)}
	}
	slices.Sort(hosts)
	owned := slices.Concat(c.Publication.Owned, addresses(candidates(c)))
	slices.SortFunc(owned, netip.Addr.Compare)
	return state.PlanPublication{Hosts: hosts, Owned: slices.Compact(owned)}
}

// holder selects the host for a floating IP. It prefers the current holder, because
// each move breaks connections.
func holder(hosts, current []string) []string {
	if len(current) == 1 && slices.Contains(hosts, current[0]) {
		return current
	}
	return hosts[:min(1, len(hosts))]
}

func addresses(hosts []state.Host) []netip.Addr {
	var all []netip.Addr
	for _, h := range hosts {
		all = append(all, h.PublicIPs()...)
	}
	return all
}

// difference returns the addresses to add to a name's records and to remove from them.
// Only owned addresses are removed, and never the last of an IP version: stale lists
// those that have to stay although no healthy host has them.
func difference(published, wanted, owned []netip.Addr) (add, remove, stale []netip.Addr) {
	for _, ip := range wanted {
		if !slices.Contains(published, ip) && !slices.Contains(add, ip) {
			add = append(add, ip)
		}
	}
	for _, ip := range published {
		switch {
		case slices.Contains(wanted, ip) || !slices.Contains(owned, ip):
		case slices.ContainsFunc(wanted, func(other netip.Addr) bool { return other.Is4() == ip.Is4() }):
			remove = append(remove, ip)
		default:
			stale = append(stale, ip)
		}
	}
	return add, remove, stale
}
