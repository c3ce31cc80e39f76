package state

import (
	"strings"
	"time"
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
