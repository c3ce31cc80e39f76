package certs

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// maxOrders is the maximum number of concurrent orders.
	maxOrders = 4
	// orderRetryDelay is the delay after an order that failed to start.
	orderRetryDelay = 2 * time.Second
	// orderInterval is the interval at which an idle leader checks for due
	// orders.
	orderInterval = 10 * time.Second
	// renewalInterval is the interval between queries for a certificate's
	// renewal window.
	renewalInterval = 6 * time.Hour
	// renewalTimeout is the timeout for a renewal window query.
	renewalTimeout = 20 * time.Second
)

// lead places due orders until ctx is canceled, which happens when leadership
// is lost.
func (k *Certifier) lead(ctx context.Context) error {
	type result struct {
		key string
		ok  bool
	}
	var calls sync.WaitGroup
	defer calls.Wait()
	done := make(chan result)
	busy := map[string]bool{}
	start := func(key string, call func() bool) {
		if busy[key] || len(busy) >= maxOrders {
			return
		}
		busy[key] = true
		calls.Go(func() {
			r := result{key, call()}
			select {
			case done <- r:
			case <-ctx.Done():
			}
		})
	}

	var paused <-chan time.Time
	for {
		c, changed := k.cluster.Current()
		wait := orderInterval
		if c.Spec.TLS != nil && paused == nil {
			wait = k.startDue(ctx, c, start)
		}
		t := time.NewTimer(wait)
		select {
		case <-ctx.Done():
			t.Stop()
			return ctx.Err()
		case r := <-done:
			if !r.ok {
				paused = time.After(orderRetryDelay)
			}
			delete(busy, r.key)
		case <-paused:
			paused = nil
		case <-changed:
		case <-t.C:
		}
		t.Stop()
	}
}

// startDue passes the due orders and renewal queries to start, and returns the time until the next check.
func (k *Certifier) startDue(ctx context.Context, c state.Cluster, start func(key string, call func() bool)) time.Duration {
	now := k.cluster.Now()
	due, next := plan.Certificates(c, now)
	for _, o := range due {
		start(o.Name, func() bool { return k.order(ctx, *c.Spec.TLS, o) })
	}
	for cert := range c.Certificates.Values() {
		if cert.CA == c.Spec.TLS.CA && now.Sub(cert.Looked) >= renewalInterval && now.Before(cert.RenewAt) {
			start("look "+cert.Name, func() bool { return k.askRenewal(ctx, *c.Spec.TLS, cert) })
		}
	}
	if next.IsZero() {
		return orderInterval
	}
	return min(orderInterval, max(next.Sub(now), 0)+time.Millisecond)
}

var errNotDue = errors.New("it is no longer due")

// orderBook is the part of the state that records an order.
type orderBook struct {
	manager     *Manager
	certificate func(c state.Cluster, name string) state.Certificate
	last        func(c state.Cluster, name string) state.CertOrder
	begin       func(state.BeginCertOrder) state.Command
	fail        func(state.FailCertOrder) state.Command
}

// order is place for a name of a compose file.
func (k *Certifier) order(ctx context.Context, t state.TLS, o plan.CertOrder) bool {
	return k.place(ctx, t, o, orderBook{
		manager:     k.manager,
		certificate: func(c state.Cluster, name string) state.Certificate { cert, _ := c.Certificates.Get(name); return cert },
		last:        func(c state.Cluster, name string) state.CertOrder { o, _ := c.CertOrders.Get(name); return o },
		begin:       func(cmd state.BeginCertOrder) state.Command { return cmd },
		fail:        func(cmd state.FailCertOrder) state.Command { return cmd },
	})
}

// place makes one attempt and records the result. It returns false if it could
// not do so.
func (k *Certifier) place(ctx context.Context, t state.TLS, o plan.CertOrder, book orderBook) bool {
	host := k.host
	c, _ := k.cluster.Current()
	last := book.last(c, o.Name)
	// The sealing key is needed to store the certificate.
	if _, err := k.keys.ensure(ctx); err != nil {
		k.log.WarnContext(ctx, "certificate order not started", "name", o.Name, "err", err)
		return false
	}
	if err := k.propose(ctx, book.begin(state.BeginCertOrder{Name: o.Name, Host: host})); err != nil {
		if ctx.Err() == nil {
			k.log.InfoContext(ctx, "certificate order not started", "name", o.Name, "err", err)
		}
		return false
	}
	k.log.InfoContext(ctx, "ordering a certificate", "name", o.Name, "why", o.Why, "ca", t.CA)
	c, _ = k.cluster.Current()
	before := book.certificate(c, o.Name)
	err := book.manager.Order(ctx, settingsOf(t), o.Name, o.Renew, func() error { return k.stillDue(book, o.Name, before) })
	if err == nil || errors.Is(err, errNotDue) {
		return true
	}
	if ctx.Err() != nil {
		// No failure is known. The next leader resumes the order.
		return false
	}
	fail := state.FailCertOrder{Name: o.Name, Host: host, Challenge: t.Challenge(), Error: err.Error()}
	if f, ok := errors.AsType[*Failure](err); ok {
		c, _ := k.cluster.Current()
		fail.Error = f.Detail
		fail.Unreachable = f.Unreachable
		fail.Limited = f.Limited
		fail.RetryAt = f.nextAttempt(last, k.cluster.Now())
		if !f.Unreachable {
			fail.At = hostInError(c, f.Detail)
		}
	}
	k.log.WarnContext(ctx, "cannot obtain a certificate", "name", o.Name, "challenge", fail.Challenge, "at", fail.At, "err", fail.Error)
	if err := k.propose(ctx, book.fail(fail)); err != nil && ctx.Err() == nil {
		k.log.WarnContext(ctx, "cannot record that an order failed", "name", o.Name, "err", err)
		return false
	}
	return true
}

// stillDue rechecks, with the lock held, that no other host has obtained the
// certificate meanwhile.
func (k *Certifier) stillDue(book orderBook, name string, before state.Certificate) error {
	c, _ := k.cluster.Current()
	if book.certificate(c, name).Fingerprint != before.Fingerprint {
		return errNotDue
	}
	return nil
}

// hostInError returns the host whose address appears in the CA's error message, or
// "" if there is none.
func hostInError(c state.Cluster, detail string) string {
	words := map[string]bool{}
	for _, w := range strings.FieldsFunc(detail, func(r rune) bool { return strings.ContainsRune(" \t\n\"'()[],;/", r) }) {
		words[strings.TrimSuffix(w, ":")] = true
		if at, err := netip.ParseAddrPort(w); err == nil {
			words[at.Addr().String()] = true
		}
	}
	for h := range c.Hosts.Values() {
		peer, _, _ := strings.Cut(h.Peer, ":")
		if words[h.Address] || (peer != "" && words[peer]) {
			return h.Name
		}
	}
	return ""
}

// askRenewal queries the CA for a certificate's renewal time. If the CA
// provides none, the planned time is kept.
func (k *Certifier) askRenewal(ctx context.Context, t state.TLS, cert state.Certificate) bool {
	asking, cancel := context.WithTimeout(ctx, renewalTimeout)
	at, err := k.manager.RenewalTime(asking, settingsOf(t), []byte(cert.Chain))
	cancel()
	if err != nil {
		k.log.DebugContext(ctx, "the CA provides no renewal information", "name", cert.Name, "err", err)
	}
	if ctx.Err() != nil {
		return false
	}
	return k.propose(ctx, state.PlanRenewal{Name: cert.Name, Fingerprint: cert.Fingerprint, RenewAt: plan.Renewal(cert, at)}) == nil
}
