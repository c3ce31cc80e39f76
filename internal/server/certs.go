package server

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) certs() api.Certs {
	out := api.Certs{At: v.now, Certs: []api.Cert{}, OrdersPerDay: v.CertOrdersPerDay()}
	if t := v.Main().Spec.TLS; t != nil {
		out.CA, out.Challenge = t.CA, t.Challenge()
	}
	out.OrdersToday = v.RecentCertOrders(v.now)
	for h := range v.SecureHosts() {
		if v.includes(v.ProjectOf(h.Service)) {
			out.Certs = append(out.Certs, v.cert(h))
		}
	}
	slices.SortFunc(out.Certs, func(a, b api.Cert) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Service, b.Service)) })
	return out
}

func (v view) cert(h state.SecureHost) api.Cert {
	out := api.Cert{Name: h.Name, Service: h.Service, TLS: h.Mode, State: api.CertNone}
	c, has := v.CertificateOf(h)
	if has {
		out.Issuer = c.Issuer
		out.Names = c.Names
		out.Fingerprint = c.Fingerprint
		out.NotBefore = c.NotBefore
		out.NotAfter = c.NotAfter
		out.Imported = c.CA == ""
		out.State = health.CertState(c, v.now)
	}
	if _, covered := v.CoveringCertificate(h, v.now); covered {
		out.Waits = "it uses the certificate for " + c.Name
		return out
	}
	if !h.Ordered() {
		// Any order or planned renewal is left from an earlier tls: auto.
		if !has {
			out.Waits = "import a certificate: " + problems.ImportCommand(h.Name)
		}
		return out
	}
	if has {
		out.RenewAt = c.RenewalDue()
	}
	o, _ := v.CertOrders.Get(h.Name)
	out.LastAttempt = o.Began
	out.Host = o.Host
	out.Failures = o.Failures
	out.Error = o.Error
	out.FailedChallenge = o.Challenge
	out.FailedAt = o.At
	out.Ordering = !o.Began.IsZero() && o.Ended.IsZero()
	if v.Main().Spec.TLS != nil {
		out.NextAttempt = o.Next
		if out.RenewAt.After(o.Next) {
			out.NextAttempt = out.RenewAt
		}
		if o.Demanded {
			out.NextAttempt = v.now
		}
		if left, again := v.CertOrdersLeft(h.Name, v.now); left == 0 && !out.Ordering && again.After(out.NextAttempt) {
			out.NextAttempt = again
			out.Waits = "the daily order limit has been reached"
		}
		if until, why := plan.AllowanceWait(v.entire, h.Name, v.now); why != "" && !out.Ordering && until.After(out.NextAttempt) {
			out.NextAttempt = until
			out.Waits = why
		}
	}
	return out
}

func (s *server) certs(r *http.Request) (any, error) {
	v := s.view(r)
	out := v.certs()
	out.Domains = v.domains()
	return out, nil
}

// findCert looks up a TLS hostname in the compose file.
func (v view) findCert(name string) (state.SecureHost, error) {
	for h := range v.Spec.SecureHosts() {
		if h.Name == strings.ToLower(name) {
			return h, nil
		}
	}
	return state.SecureHost{}, &api.Error{
		Status:  http.StatusNotFound,
		Message: fmt.Sprintf("the compose file has no hostname %q with tls", name),
		Hint:    "run supervisord certs to list the hostnames that use TLS",
	}
}

// renewCert requests an immediate order of a certificate and responds with its
// status.
func (s *server) renewCert(r *http.Request) (any, error) {
	v := s.view(r)
	h, err := v.findCert(r.PathValue("name"))
	if err != nil {
		if d, listed := v.findDomain(r.PathValue("name")); listed && d.State != domains.Skipped && v.includes("") {
			return s.renewDomain(r, d)
		}
		return nil, err
	}
	if err := s.propose(r, state.DemandCertificate{Name: h.Name}); err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "certificate renewal requested", "name", h.Name)
	return s.view(r).cert(h), nil
}

// maxCertBody is the maximum body size of an import, which holds a chain and a key.
const maxCertBody = 128 << 10

func (s *server) importCert(r *http.Request) (any, error) {
	h, err := s.view(r).findCert(r.PathValue("name"))
	if name := strings.ToLower(r.PathValue("name")); err != nil && strings.HasPrefix(name, "*.") {
		// A wildcard for side projects need not be in any compose file.
		h = state.SecureHost{Name: name, Mode: lbconfig.TLSManual}
		err = nil
	}
	if err != nil {
		return nil, err
	}
	var body api.ImportCert
	if err := readBodyOf(r, maxCertBody, &body); err != nil {
		return nil, err
	}
	if err := s.backend.ImportCertificate(r.Context(), h.Name, []byte(body.Cert), []byte(body.Key)); err != nil {
		return nil, notCommitted(err)
	}
	s.Log.InfoContext(r.Context(), "certificate import requested", "name", h.Name)
	return s.view(r).cert(h), nil
}

func (s *server) rehearse(r *http.Request) (any, error) {
	var body api.Rehearse
	if err := readBodyOf(r, maxBody, &body); err != nil {
		return nil, err
	}
	v := s.view(r)
	if v.Main().Spec.TLS == nil {
		return nil, &api.Error{
			Status:  http.StatusConflict,
			Message: "the compose file has no x-supervisor.tls",
			Hint:    "set x-supervisor.tls to order certificates from a CA",
		}
	}
	names := []string{}
	for h := range v.Spec.SecureHosts() {
		if len(body.Names) == 0 && h.Ordered() {
			names = append(names, h.Name)
		}
	}
	for _, name := range body.Names {
		h, err := v.findCert(name)
		if err != nil {
			return nil, err
		}
		names = append(names, h.Name)
	}
	slices.Sort(names)
	results, err := s.backend.Rehearse(r.Context(), slices.Compact(names))
	if err != nil {
		return nil, notCommitted(err)
	}
	slices.SortFunc(results, func(a, b api.Rehearsal) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(a.Name, b.Name)) })
	return api.Rehearsed{CA: v.Main().Spec.TLS.Staging, Results: results}, nil
}

// certMetrics exports the certificate metrics.
func (m metrics) certMetrics(now time.Time) {
	v := m.view
	v.now = now
	all := v.certs()
	if len(all.Certs) == 0 {
		return
	}
	m.gauge("certificate_orders_today", "Certificate orders in the last 24 hours.", float64(all.OrdersToday))
	m.gauge("certificate_orders_per_day", "Maximum number of certificate orders in 24 hours.", float64(all.OrdersPerDay))
	for _, c := range all.Certs {
		m.oneOf("certificate_state", "Certificate state of a hostname: 1 for the current state.", "state", c.State,
			[]string{api.CertGood, api.CertNone, api.CertOverdue, api.CertExpired}, "domain", c.Name)
		m.gauge("certificate_expiry_timestamp_seconds",
			"Unix time when a hostname's certificate expires; 0 if it has none.", unix(c.NotAfter), "domain", c.Name)
		m.gauge("certificate_next_attempt_timestamp_seconds",
			"Unix time of the next certificate order for a hostname; 0 if none is scheduled.", unix(c.NextAttempt), "domain", c.Name)
		m.gauge("certificate_failures", "Failed certificate orders for a hostname since the last success.", float64(c.Failures), "domain", c.Name)
	}
}
