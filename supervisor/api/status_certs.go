package api

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// MissingCertificate is a hostname with TLS that browsers reject, because it has no valid certificate.
type MissingCertificate struct {
	Hostname string `json:"hostname"`
	// Reason explains why there is no certificate. Hint is the next step, and is omitted while Pending is set.
	Reason string `json:"reason"`
	Hint   string `json:"hint,omitempty"`
	// Pending reports whether an order is in progress or about to start. Otherwise no certificate arrives soon.
	Pending bool `json:"pending,omitzero"`
	// ServesHTTP reports whether the hostname serves HTTP meanwhile, as it did before it got TLS.
	ServesHTTP bool `json:"serves_http,omitzero"`
}

func (v view) missingCertificates(s state.Service) (all []MissingCertificate) {
	if s.Ingress.TLS == "" {
		return nil
	}
	for _, name := range s.Ingress.Hosts {
		h := state.SecureHost{Name: strings.ToLower(name), Service: s.Name, Mode: s.Ingress.TLS}
		c := v.cert(h)
		if c.State != CertNone && c.State != CertExpired {
			continue
		}
		order, _ := v.CertOrders.Get(h.Name)
		m := MissingCertificate{Hostname: h.Name, ServesHTTP: v.ServesPlain(h)}
		switch {
		case !h.Ordered():
			m.Reason, m.Hint = "tls is manual, and no valid certificate has been imported", "run "+problems.ImportCommand(h.Name)
		case v.Main().Spec.TLS == nil:
			m.Reason, m.Hint = "the main project names no CA", "set x-supervisor.tls in the main project"
		case c.Waits != "":
			m.Reason, m.Hint = "the order waits: "+c.Waits, "run supervisord certs to see the next attempt"
		case c.Ordering || order.Demanded || c.Failures == 0:
			m.Reason, m.Pending = "the order is in progress", true
		default:
			m.Reason = fmt.Sprintf("the order failed (%s): %s", c.FailedChallenge, c.Error)
			m.Hint = "it is retried automatically; to retry now, run supervisord certs renew " + strings.ReplaceAll(h.Name, "*", `\*`)
		}
		all = append(all, m)
	}
	return all
}
