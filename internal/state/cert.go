package state

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Certificate is the certificate that all hosts serve for a host name.
type Certificate struct {
	// Name is the lowercase host name that the certificate was ordered or
	// imported for.
	Name string `json:"name"`
	// Chain is the PEM chain, leaf first. Key is the sealed PEM private key.
	Chain string `json:"chain"`
	Key   Sealed `json:"key"`
	// Names, Issuer, Fingerprint (SHA-256 in hex) and the validity period
	// describe the leaf certificate.
	Names       []string  `json:"names"`
	Issuer      string    `json:"issuer"`
	Fingerprint string    `json:"fingerprint"`
	NotBefore   time.Time `json:"not_before"`
	NotAfter    time.Time `json:"not_after"`
	// CA is the ACME directory that issued the certificate. It is empty for an
	// imported certificate. Meta is the ACME client's metadata.
	CA   string `json:"ca,omitempty"`
	Meta []byte `json:"meta,omitempty"`
	// RenewAt is the planned renewal time, and Looked is when the CA was last
	// queried for it. Both are zero for an imported certificate; see RenewalDue.
	RenewAt time.Time `json:"renew_at,omitzero"`
	Looked  time.Time `json:"looked,omitzero"`
	// Since is when the certificate was added to the state.
	Since time.Time `json:"since"`
}

// RenewalDue returns when the certificate is replaced if its host name has tls: auto.
// For an imported certificate, that is after two thirds of its lifetime.
func (c Certificate) RenewalDue() time.Time {
	if c.RenewAt.IsZero() {
		return c.NotBefore.Add(c.NotAfter.Sub(c.NotBefore) / 3 * 2)
	}
	return c.RenewAt
}

// setBack shifts the times that the cluster has recorded, but not the CA's times.
func (c Certificate) setBack(s shift) Certificate {
	k := shiftedOne(s, c)
	k.NotBefore = c.NotBefore
	k.NotAfter = c.NotAfter
	k.RenewAt = c.RenewAt
	return k
}

// CertificateOf returns the certificate that serves a host name. A name with manual TLS
// can also be served by a wildcard certificate, and so can a side project's name.
func (c Cluster) CertificateOf(h SecureHost) (Certificate, bool) {
	if cert, ok := c.CoveringCertificate(h, c.Time); ok {
		return cert, true
	}
	if cert, ok := c.Certificates.Get(h.Name); ok || h.Ordered() {
		return cert, ok
	}
	return c.Certificates.Get(h.Wildcard())
}

// CertOrder is the order status of a host name's certificate.
type CertOrder struct {
	Name string `json:"name"`
	// Began is when the last order started, on Host. Ended is when its result
	// was recorded, and stays zero if the host crashed first.
	Began time.Time `json:"began,omitzero"`
	Ended time.Time `json:"ended,omitzero"`
	Host  string    `json:"host,omitempty"`
	// Failures counts the failed orders since the last success. Error is the
	// reason for the last failure, Challenge is the challenge that failed, and
	// At is the host on which it failed.
	Failures  int    `json:"failures,omitempty"`
	Error     string `json:"error,omitempty"`
	Challenge string `json:"challenge,omitempty"`
	At        string `json:"at,omitempty"`
	// Next is the earliest time of the next order.
	Next time.Time `json:"next,omitzero"`
	// Demanded reports whether an operator has requested an immediate order.
	Demanded bool `json:"demanded,omitempty"`
	// Limited reports whether the last failure was a rate limit of the CA.
	Limited bool `json:"limited,omitempty"`
}

// Fence identifies a lock and the fencing token under which an operation
// started.
type Fence struct {
	Lock  string `json:"lock"`
	Token uint64 `json:"token"`
}

// BeginCertOrder records that a host is starting a certificate order. It is
// rejected if the cluster-wide limit for 24 hours has been reached.
type BeginCertOrder struct {
	Name string `json:"name"`
	Host string `json:"host"`
}

// FailCertOrder records a failed order.
type FailCertOrder struct {
	Name      string `json:"name"`
	Host      string `json:"host"`
	Challenge string `json:"challenge"`
	// At is the host whose challenge response was wrong, if known.
	At    string `json:"at,omitempty"`
	Error string `json:"error"`
	// Unreachable means that the CA did not respond or had a server error, so
	// nothing was ordered.
	Unreachable bool `json:"unreachable,omitempty"`
	// Limited means that the CA rate-limited the order.
	Limited bool `json:"limited,omitempty"`
	// RetryAt is the end of the rate limit, if the CA has reported it.
	RetryAt time.Time `json:"retry_at,omitzero"`
}

// KeepCertificate activates a certificate. If Fence is set, it is rejected if
// the lock has changed owners.
type KeepCertificate struct {
	Certificate Certificate `json:"certificate"`
	Fence       *Fence      `json:"fence,omitempty"`
}

// DemandCertificate requests an immediate renewal, which bypasses every delay
// except the daily order limit.
type DemandCertificate struct {
	Name string `json:"name"`
}

// PlanRenewal sets a certificate's renewal time as suggested by the CA (RFC
// 9773). Fingerprint identifies the certificate.
type PlanRenewal struct {
	Name        string    `json:"name"`
	Fingerprint string    `json:"fingerprint"`
	RenewAt     time.Time `json:"renew_at"`
}

// String omits the chain and the key, to keep them out of logs.
func (cmd KeepCertificate) String() string {
	return "certificate " + cmd.Certificate.Fingerprint + " of " + cmd.Certificate.Name
}

// certDay is the window over which orders are counted.
const certDay = 24 * time.Hour

// CertOrdersLeft returns how many orders for a name may start now and, if none
// may, when the next one may. A fifth of the daily limit is reserved for names
// that already have a certificate, so that misconfigured names cannot block
// renewals. Side projects may order only within the first half of the limit.
func (c Cluster) CertOrdersLeft(name string, now time.Time) (left int, again time.Time) {
	most := c.CertOrdersPerDay()
	if c.ProjectOfHostname(name) != "" {
		if most /= 2; most == 0 {
			return 0, now.Add(certDay)
		}
	}
	if _, has := c.Certificates.Get(name); !has {
		most -= most / 5
	}
	recent := recentOrders(c.CertOrderTimes, now)
	if left = most - len(recent); left > 0 {
		return left, time.Time{}
	}
	return 0, recent[len(recent)-most].Add(certDay)
}

// CertOrdersPerDay returns the maximum number of orders in 24 hours.
func (c Cluster) CertOrdersPerDay() int {
	c = c.Main()
	if c.Spec.TLS != nil && c.Spec.TLS.OrdersPerDay > 0 {
		return c.Spec.TLS.OrdersPerDay
	}
	return DefaultOrdersPerDay
}

// RecentCertOrders returns the number of orders started in the last 24 hours.
func (c Cluster) RecentCertOrders(now time.Time) int { return len(recentOrders(c.CertOrderTimes, now)) }

// recentOrders returns the orders that count toward the daily limit, oldest
// first.
func recentOrders(all []time.Time, now time.Time) []time.Time {
	first := slices.IndexFunc(all, func(at time.Time) bool { return now.Sub(at) < certDay })
	if first < 0 {
		return nil
	}
	return all[first:]
}

// certBackoff returns the delays after the first, second and later failures.
// Public CAs allow five failures per name per hour.
func certBackoff() []time.Duration {
	return []time.Duration{
		time.Minute, 5 * time.Minute, 30 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, 24 * time.Hour,
	}
}

const (
	// maxUnreachableDelay is the maximum delay if the CA was unreachable.
	maxUnreachableDelay = 10 * time.Minute
	// minLimitedDelay is the minimum delay after the CA's rate limit was hit.
	minLimitedDelay = time.Hour
)

// CertBackoff returns the delay after the nth consecutive failure.
func CertBackoff(n int) time.Duration {
	all := certBackoff()
	if n < 1 {
		return 0
	}
	return all[min(n, len(all))-1]
}

func (cmd BeginCertOrder) apply(ch *change) error {
	if left, again := ch.CertOrdersLeft(cmd.Name, ch.now); left == 0 {
		return refuse("the daily order limit has been reached; the next order can start at %s", again.UTC().Format(time.RFC3339))
	}
	o, _ := ch.CertOrders.Get(cmd.Name)
	o.Name = cmd.Name
	o.Host = cmd.Host
	o.Began = ch.now
	o.Ended = time.Time{}
	o.Demanded = false
	ch.CertOrders = ch.CertOrders.Put(cmd.Name, o)
	ch.CertOrderTimes = append(slices.Clone(recentOrders(ch.CertOrderTimes, ch.now)), ch.now)
	ch.countSideOrder(cmd.Name)
	ch.forgetCertificates()
	return nil
}

// recordIn returns an order with the failure and its backoff.
func (cmd FailCertOrder) recordIn(o CertOrder, ch *change) (CertOrder, error) {
	if o.Name == "" || o.Host != cmd.Host || !o.Ended.IsZero() {
		return o, refuse("no certificate order for %s is in progress on %s", cmd.Name, cmd.Host)
	}
	o.Failures++
	o.Ended = ch.now
	o.Error = cmd.Error
	o.Challenge = cmd.Challenge
	o.At = cmd.At
	wait := CertBackoff(o.Failures)
	switch {
	case cmd.Unreachable:
		wait = min(wait, maxUnreachableDelay)
	case !cmd.RetryAt.IsZero():
		wait = min(max(cmd.RetryAt.Sub(ch.now), CertBackoff(1)), CertWeek)
	case cmd.Limited:
		wait = max(wait, minLimitedDelay)
	}
	o.Limited, o.Next = cmd.Limited && ch.Supports(stateformat.Maintenance), ch.now.Add(wait)
	return o, nil
}

// withoutOrder removes an order that never reached the CA from those that count toward a limit.
func withoutOrder(times []time.Time, began time.Time) []time.Time {
	if n := slices.IndexFunc(times, began.Equal); n >= 0 {
		return slices.Delete(slices.Clone(times), n, n+1)
	}
	return times
}

func (cmd FailCertOrder) apply(ch *change) error {
	o, _ := ch.CertOrders.Get(cmd.Name)
	o, err := cmd.recordIn(o, ch)
	if err != nil {
		return err
	}
	if cmd.Unreachable {
		ch.CertOrderTimes = withoutOrder(ch.CertOrderTimes, o.Began)
	}
	ch.dropSideOrders(func(side SideOrder) bool { return side.Name == o.Name && side.At.Equal(o.Began) })
	ch.CertOrders = ch.CertOrders.Put(cmd.Name, o)
	had, _ := ch.Certificates.Get(o.Name)
	ch.event(Event{
		Kind: EventCertFailed, Host: cmd.Host, Object: o.Name, Expires: had.NotAfter, Challenge: o.Challenge, Asked: o.At,
		Reason: o.Error, Failures: o.Failures, RetryIn: o.Next.Sub(ch.now),
	})
	return nil
}

func (cmd KeepCertificate) check(ch *change) error {
	c := cmd.Certificate
	if c.Name == "" || c.Name != strings.ToLower(c.Name) || c.Chain == "" || c.Key.Key == "" || c.Fingerprint == "" {
		return refuse("a certificate requires a name, a chain and a sealed key")
	}
	if f := cmd.Fence; f != nil {
		if l, held := ch.Locks.Get(f.Lock); !held || l.Token != f.Token {
			return refuse("the lock %s has been lost", f.Lock)
		}
	}
	return nil
}

func (cmd KeepCertificate) apply(ch *change) error {
	if err := cmd.check(ch); err != nil {
		return err
	}
	c := cmd.Certificate
	old, renewed := ch.Certificates.Get(c.Name)
	unchanged := renewed && old.Fingerprint == c.Fingerprint
	if unchanged || (cmd.Fence != nil && ch.orderDropped(c.Name)) {
		return nil
	}
	c.Since = ch.now
	ch.Certificates = ch.Certificates.Put(c.Name, c)
	o, ordered := ch.CertOrders.Get(c.Name)
	if ordered {
		ch.CertOrders = ch.CertOrders.Put(c.Name, CertOrder{Name: c.Name, Began: o.Began, Ended: ch.now, Host: o.Host})
	}
	kind := EventCertIssued
	switch {
	case c.CA == "":
		kind = EventCertImported
	case renewed:
		kind = EventCertRenewed
	}
	ch.event(Event{Kind: kind, Host: o.Host, Object: c.Name, Issuer: c.Issuer, Expires: c.NotAfter.UTC()})
	ch.forgetCertificates()
	return nil
}

// forgetCertificates drops the expired certificates and old orders of names
// that are no longer in the compose file.
func (ch *change) forgetCertificates() {
	wanted := map[string]bool{}
	for h := range ch.SecureHosts() {
		wanted[h.Name] = true
	}
	for name, c := range ch.Certificates.All() {
		if !wanted[name] && ch.now.After(c.NotAfter) {
			ch.Certificates = ch.Certificates.Delete(name)
		}
	}
	for name, o := range ch.CertOrders.All() {
		if !wanted[name] && ch.now.Sub(o.Began) > certDay {
			ch.CertOrders = ch.CertOrders.Delete(name)
		}
	}
}

func (cmd DemandCertificate) apply(ch *change) error {
	mode := ""
	for h := range ch.SecureHosts() {
		if h.Name != cmd.Name {
			continue
		}
		if cert, covered := ch.CoveringCertificate(h, ch.now); covered {
			return refuse("%s uses the certificate for %s; renew or import that", h.Name, cert.Name)
		}
		mode = h.Mode
	}
	switch mode {
	case "":
		return refuse("the compose file has no hostname %q with tls", cmd.Name)
	case "manual":
		return refuse("the certificate for %s must be imported (tls: manual)", cmd.Name)
	}
	o, _ := ch.CertOrders.Get(cmd.Name)
	o.Name = cmd.Name
	o.Demanded = true
	ch.CertOrders = ch.CertOrders.Put(cmd.Name, o)
	return nil
}

func (cmd PlanRenewal) apply(ch *change) error {
	c, ok := ch.Certificates.Get(cmd.Name)
	if !ok || c.Fingerprint != cmd.Fingerprint {
		return refuse("%s has another certificate", cmd.Name)
	}
	c.RenewAt = cmd.RenewAt
	c.Looked = ch.now
	ch.Certificates = ch.Certificates.Put(c.Name, c)
	return nil
}
