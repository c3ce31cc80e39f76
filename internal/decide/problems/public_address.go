package problems

import (
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// AddressStale means that the public address cannot be pointed at the healthy hosts.
const AddressStale Key = "address_stale"

// NginxDown reports whether the host's nginx failed its last check.
func (f Facts) NginxDown() bool {
	return slices.ContainsFunc(f.Checks, func(c Check) bool { return c.Name == "nginx" && c.Severity == state.SeverityError })
}

// CannotServe reports whether the host fails the health checks of load balancers.
func (f Facts) CannotServe() bool {
	return slices.ContainsFunc(f.Checks, func(c Check) bool { return Key(c.Name) == CannotServe })
}

func publicAddress(v View) []Problem {
	p := v.Cluster.Publication
	if v.Cluster.Spec.PublicAddress == nil {
		return nil
	}
	if p.Error == "" {
		return invalidPublicIPs(v.Cluster)
	}
	severity := state.SeverityError
	if len(p.Hosts) > 0 && slices.Equal(p.Hosts, p.Confirmed) {
		// Clients are not affected until a host fails.
		severity = state.SeverityWarning
	}
	return []Problem{{
		Key: AddressStale, Severity: severity, Subject: "public address", Since: p.ErrorSince,
		Summary: "the public address cannot be updated: " + p.Error,
		Hint:    "check x-supervisor.public_address and the leader's log; the update is retried automatically",
	}}
}

// invalidPublicIPs reports the hosts with a label that cannot be published.
func invalidPublicIPs(c state.Cluster) (all []Problem) {
	for _, h := range c.PermanentHosts() {
		for _, label := range []string{state.LabelPublicIPv4, state.LabelPublicIPv6} {
			if _, ok := state.ParsePublicIP(label, h.Labels[label]); !ok && h.Labels[label] != "" {
				all = append(all, Problem{
					Key: AddressStale, Severity: state.SeverityWarning, Subject: AboutHost.Subject(h.Name),
					Summary: fmt.Sprintf("the label %s=%s of %s is not an address of that IP version, so it is not published", label, h.Labels[label], h.Name),
					Hint:    "correct SUPERVISORD_LABEL in /etc/default/supervisord on " + h.Name + ", and restart the daemon",
				})
				break
			}
		}
	}
	return all
}
