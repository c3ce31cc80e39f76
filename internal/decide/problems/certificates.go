package problems

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Certificate problems.
const (
	// CertificateMissing means that a host name cannot be served over TLS.
	CertificateMissing Key = "certificate_missing"
	// CertificateExpiring means that a certificate's renewal is overdue.
	CertificateExpiring Key = "certificate_expiring"
)

// overduePart makes a certificate overdue after 1/overduePart of the time
// between its planned renewal and its expiry. For a 90-day certificate, that is
// ten days after the planned renewal and twenty days before expiry.
const overduePart = 3

// Overdue reports whether a certificate should have been renewed by now.
func Overdue(c state.Certificate, now time.Time) bool {
	if c.RenewAt.IsZero() {
		// An imported certificate is overdue in the last sixth of its lifetime.
		return c.NotAfter.Sub(now) < c.NotAfter.Sub(c.NotBefore)/overduePart/2
	}
	return now.After(c.RenewAt.Add(c.NotAfter.Sub(c.RenewAt) / overduePart))
}

func (v View) certificates() (all []Problem) {
	for _, h := range v.certifiedNames() {
		c, has := v.Cluster.CertificateOf(h)
		o, _ := v.Cluster.CertOrders.Get(h.Name)
		expired := has && !v.Now.Before(c.NotAfter)
		if has && !expired && !Overdue(c, v.Now) {
			continue
		}
		p := Problem{Key: CertificateMissing, Severity: state.SeverityError, Subject: "certificate " + h.Name, Summary: h.Name + " has no certificate"}
		p.Project = v.Cluster.ProjectOf(h.Service)
		switch {
		case expired:
			p.Since = c.NotAfter
			p.Summary = fmt.Sprintf("the certificate for %s has expired", h.Name)
		case has:
			p.Key = CertificateExpiring
			p.Severity = state.SeverityWarning
			p.Summary = fmt.Sprintf("the certificate for %s expires on %s", h.Name, c.NotAfter.UTC().Format(time.DateOnly))
		case h.Ordered() && o.Failures == 0:
			// An order is in progress.
			p.Severity = state.SeverityWarning
		}
		switch {
		case h.Ordered() && p.Project != "" && v.Cluster.Spec.TLS == nil:
			p.Hint = "set x-supervisor.tls in the main project, or import a certificate for " + h.Wildcard()
		case !h.Ordered():
			p.Hint = ImportCommand(h.Name)
		case o.Failures > 0:
			p.Summary += fmt.Sprintf(": %s failed: %s", o.Challenge, o.Error)
			p.Hint = "run supervisord certs to see the next attempt"
		case has:
			p.Hint = "run supervisord certs to see the next attempt"
		}
		all = append(all, p)
	}
	return all
}

// certifiedNames returns the hostnames with TLS, except those that are reported under the name of
// a wildcard. A wildcard that no compose file lists belongs to the cluster if a side project uses it.
func (v View) certifiedNames() (all []state.SecureHost) {
	listed := map[string]bool{}
	hosts := slices.Collect(v.Cluster.SecureHosts())
	for _, h := range hosts {
		// The main project must not rely on the problems of a side project.
		listed[h.Name] = v.Cluster.Owns(h.Service)
	}
	for _, h := range hosts {
		c, has := v.Cluster.CertificateOf(h)
		switch inMain, inAny := listed[c.Name]; {
		case !has || c.Name == h.Name || (v.Cluster.Owns(h.Service) && !inMain):
			all = append(all, h)
		case !inAny:
			all = append(all, state.SecureHost{Name: c.Name})
			listed[c.Name] = true
		}
	}
	return all
}

// ImportCommand returns the shell command that imports a certificate for a domain.
func ImportCommand(domain string) string {
	if strings.HasPrefix(domain, "*") {
		domain = "'" + domain + "'"
	}
	return "supervisord certs import " + domain + " --cert FILE --key FILE"
}
