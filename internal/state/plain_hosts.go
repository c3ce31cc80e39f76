package state

import (
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// ServesPlain reports whether a hostname with TLS still serves HTTP, because it did so before it got TLS, and
// has no certificate yet. A redirect would lead its visitors to an error.
func (c Cluster) ServesPlain(h SecureHost) bool {
	project := c.For(h.Service)
	r, _ := project.Releases.Get(ReleaseKey(project.Spec.Revision))
	_, certified := c.CertificateOf(h)
	return !certified && slices.Contains(r.PlainHosts, h.Name)
}

// plainHosts returns Release.PlainHosts for the active spec, which replaces old. good is the last healthy spec,
// so that a failed release without TLS opens nothing beyond its end.
func (ch *change) plainHosts(old, good Spec) (names []string) {
	if !ch.Supports(stateformat.ExactDeploys) {
		return nil
	}
	for h := range ch.Spec.SecureHosts() {
		if _, certified := ch.CertificateOf(h); !certified && ch.servedPlain(old, h) && ch.servedPlain(good, h) {
			names = append(names, h.Name)
		}
	}
	return names
}

// servedPlain reports whether a hostname's service served that name over HTTP in an earlier revision.
func (ch *change) servedPlain(earlier Spec, h SecureHost) bool {
	in := earlier.Services[h.Service].Ingress
	if in == nil {
		return false
	}
	if in.TLS != "" {
		r, _ := ch.Releases.Get(ReleaseKey(earlier.Revision))
		return slices.Contains(r.PlainHosts, h.Name)
	}
	// A service with paths has the TLS of the site around it, and a wildcard gets only the names of no other site.
	for secure := range earlier.SecureHosts() {
		if secure.Name == h.Name || secure.Name == h.Wildcard() {
			return false
		}
	}
	return slices.ContainsFunc(in.Hosts, func(name string) bool {
		name = strings.ToLower(name)
		return name == h.Name || name == h.Wildcard() || name == lbconfig.AnyHost
	})
}
