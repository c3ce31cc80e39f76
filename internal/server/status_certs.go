package server

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) missingCertificates(s state.Service) (all []api.MissingCertificate) {
	if s.Ingress.TLS == "" {
		return nil
	}
	for _, name := range s.Ingress.Hosts {
		h := state.SecureHost{Name: strings.ToLower(name), Service: s.Name, Mode: s.Ingress.TLS}
		c := v.cert(h)
		if c.State != api.CertNone && c.State != api.CertExpired {
			continue
		}
		order, _ := v.CertOrders.Get(h.Name)
		m := api.MissingCertificate{Hostname: h.Name, ServesHTTP: v.ServesPlain(h)}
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
