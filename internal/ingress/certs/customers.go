package certs

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"time"

	"github.com/caddyserver/certmagic"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/ingress/customers"
	"github.com/supervisord/supervisord/internal/state"
)

// leadDomains orders the certificates of the customers' domains until ctx is canceled.
func (k *Certifier) leadDomains(ctx context.Context) error {
	return customers.Keeper{Cluster: k.cluster, Network: publicNetwork(), CA: customerCA{k}, Log: k.log}.Lead(ctx)
}

// publicNetwork reaches names as a CA does.
func publicNetwork() customers.HTTP {
	return customers.HTTP{Resolve: net.DefaultResolver.LookupNetIP, Port: 80, TLSPort: 443}
}

// customerStore is the Store of the customers' domains. It shares the account, the locks and the challenges.
type customerStore struct{ replicated }

func customerCertificate(c state.Cluster, name string) state.Certificate {
	d, _ := c.Domains.Get(name)
	return d.Certificate
}

// Certificate implements Store.
func (s customerStore) Certificate(name string) (Bundle, error) {
	c, _ := s.cluster.Current()
	cert := customerCertificate(c, name)
	if cert.Fingerprint == "" {
		return Bundle{}, fmt.Errorf("certificate of %s: %w", name, fs.ErrNotExist)
	}
	return s.bundle(cert)
}

// Keep implements Store.
func (s customerStore) Keep(ctx context.Context, name string, b Bundle, lock string, token uint64) error {
	cert, err := s.sealed(ctx, name, b)
	if err != nil {
		return err
	}
	return s.propose(ctx, state.OrderDomain{Keep: &state.KeepCertificate{Certificate: cert, Fence: &state.Fence{Lock: lock, Token: token}}})
}

// customerCA implements customers.CA.
type customerCA struct{ *Certifier }

// Order implements customers.CA.
func (k customerCA) Order(ctx context.Context, t state.TLS, d state.Domain) bool {
	// The customers' zones are out of reach.
	t.DNS = nil
	// certmagic queues a process's first attempts at one per second, which would delay the compose file's
	// orders. The state limits these orders instead. Without a test CA, a later attempt differs in nothing else.
	ctx = context.WithValue(ctx, certmagic.AttemptsCtxKey, new(1))
	o := plan.CertOrder{Name: d.Name, Renew: d.Certificate.CA == t.CA, Why: "the application lists it"}
	return k.place(ctx, t, o, orderBook{
		manager: k.customers, certificate: customerCertificate,
		last:  func(state.Cluster, string) state.CertOrder { return d.Order },
		begin: func(cmd state.BeginCertOrder) state.Command { return state.OrderDomain{Begin: &cmd} },
		fail:  func(cmd state.FailCertOrder) state.Command { return state.OrderDomain{Fail: &cmd} },
	})
}

// Renewal implements customers.CA.
func (k customerCA) Renewal(ctx context.Context, t state.TLS, cert state.Certificate) (time.Time, error) {
	t.DNS = nil
	ctx, cancel := context.WithTimeout(ctx, renewalTimeout)
	defer cancel()
	at, err := k.customers.RenewalTime(ctx, settingsOf(t), []byte(cert.Chain))
	return plan.Renewal(cert, at), err
}
