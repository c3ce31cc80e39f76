package problems

import (
	"net/netip"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// InstancesPublic means that hosts publish the ports of instances on public addresses. It is informational,
// because a firewall that the hosts cannot see may protect the ports.
const InstancesPublic Key = "instances_public"

func publicInstances(v View) []Problem {
	var hosts []string
	for h := range v.Cluster.Hosts.Values() {
		if a, err := netip.ParseAddr(h.Address); err == nil && onInternet(a) {
			hosts = append(hosts, h.Name)
		}
	}
	if len(hosts) == 0 || !hasSite(v.Cluster) {
		return nil
	}
	return []Problem{{
		Key: InstancesPublic, Severity: state.SeverityInfo, Subject: "cluster",
		Summary: "the instances on " + strings.Join(hosts, ", ") + " listen on a public address, where clients can bypass nginx's access rules",
		Hint:    "in your provider's firewall, open TCP ports 4000 to 32767 only to the other hosts; ufw does not cover Docker's ports",
	}}
}

func hasSite(c state.Cluster) bool {
	for _, s := range c.Services() {
		if s.Ingress != nil {
			return true
		}
	}
	return false
}

func onInternet(a netip.Addr) bool {
	// VPNs and test networks use the ranges of RFC 6598 and RFC 2544.
	reserved := netip.MustParsePrefix("100.64.0.0/10").Contains(a) || netip.MustParsePrefix("198.18.0.0/15").Contains(a)
	return a.IsGlobalUnicast() && !a.IsPrivate() && !reserved
}
