package state

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

func (t *TLS) wildcards() []string {
	if t == nil || t.DNS == nil {
		return nil
	}
	return t.DNS.Wildcards
}

// Wildcard returns the wildcard name that covers the hostname.
func (h SecureHost) Wildcard() string {
	_, parent, _ := strings.Cut(h.Name, ".")
	return "*." + parent
}

// CoveringCertificate returns the valid wildcard certificate that replaces the orders for a side
// project's hostname. The main project orders a certificate for each of its names.
func (c Cluster) CoveringCertificate(h SecureHost, now time.Time) (Certificate, bool) {
	if !h.Ordered() || h.Name == h.Wildcard() || c.projectOf(h.Service) == "" {
		return Certificate{}, false
	}
	cert, ok := c.Certificates.Get(h.Wildcard())
	return cert, ok && now.Before(cert.NotAfter)
}

// ProjectOfHostname returns the side project that serves a lowercase hostname over TLS, or "".
func (c Cluster) ProjectOfHostname(name string) string {
	for p := range c.Projects.Values() {
		for h := range p.Spec.SecureHosts() {
			if h.Name == name {
				return p.Name
			}
		}
	}
	return ""
}

// CertificateNames returns the names whose certificates a retained revision of any project may serve.
func (c Cluster) CertificateNames() map[string]bool {
	names := map[string]bool{}
	for _, spec := range c.AllSpecs() {
		for h := range spec.SecureHosts() {
			names[h.Name], names[h.Wildcard()] = true, true
		}
	}
	return names
}

// dropCertificates drops the certificates and orders that only a removed project's releases used.
func (ch *change) dropCertificates(releases Table[Release]) {
	used := ch.CertificateNames()
	for r := range releases.Values() {
		for h := range r.Spec.SecureHosts() {
			if !used[h.Name] {
				ch.Certificates, ch.CertOrders = ch.Certificates.Delete(h.Name), ch.CertOrders.Delete(h.Name)
			}
		}
	}
}

// orderDropped reports whether a name's project was removed while its order was in progress.
func (c Cluster) orderDropped(name string) bool {
	_, ordered := c.CertOrders.Get(name)
	return c.ProjectChanges > 0 && !ordered && !c.CertificateNames()[name]
}

// CertWeek is the window over which a CA counts the new certificates of a registered domain.
const CertWeek = 7 * certDay

// SideOrder is a side project's order of a hostname's first certificate. It outlives the project.
type SideOrder struct {
	Name string    `json:"name"`
	At   time.Time `json:"at"`
}

// countSideOrder records an order if it uses up the CA's weekly allowance. A renewal does not.
func (ch *change) countSideOrder(name string) {
	ch.dropSideOrders(func(o SideOrder) bool { return ch.now.Sub(o.At) >= CertWeek })
	_, renews := ch.Certificates.Get(name)
	counted := slices.ContainsFunc(ch.SideOrders, func(o SideOrder) bool { return o.Name == name })
	if !renews && !counted && ch.ProjectOfHostname(name) != "" && ch.Supports(stateformat.Maintenance) {
		ch.SideOrders = append(slices.Clip(ch.SideOrders), SideOrder{Name: name, At: ch.now})
	}
}

func (ch *change) dropSideOrders(matches func(SideOrder) bool) {
	if ch.SideOrders = slices.DeleteFunc(slices.Clone(ch.SideOrders), matches); len(ch.SideOrders) == 0 {
		// A snapshot restores an empty list as nil.
		ch.SideOrders = nil
	}
}
