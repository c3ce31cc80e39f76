package problems

import (
	"net/netip"
	"strings"

	"github.com/supervisord/supervisord/internal/base/hostaddr"
	"github.com/supervisord/supervisord/internal/state"
)

// InstancesPublic means that hosts publish the ports of instances on public addresses, so requests between
// hosts are readable on the way. It is informational, because the operator may trust that network.
const InstancesPublic Key = "instances_public"

// PortsUnfiltered means that a host cannot restrict its instance ports and its gateway to members.
const PortsUnfiltered Key = "ports_unfiltered"

func publicInstances(v View) []Problem {
	var public []string
	for h := range v.Cluster.Hosts.Values() {
		if a, err := netip.ParseAddr(h.Address); err == nil && hostaddr.IsPublic(a) {
			public = append(public, h.Name)
		}
	}
	if len(public) == 0 || v.Cluster.Hosts.Len() < 2 || !hasSite(v.Cluster) {
		return nil
	}
	return []Problem{{
		Key: InstancesPublic, Severity: state.SeverityInfo, Subject: "cluster",
		Summary: "requests to the instances on " + strings.Join(public, ", ") + " cross a public network in plain text",
		Hint:    "move each host to a private network with supervisord init --advertise ADDRESS, or build one with supervisord setup --wireguard",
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
