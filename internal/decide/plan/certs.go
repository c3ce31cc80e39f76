package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// CertOrder is a certificate order that is due.
type CertOrder struct {
	Name string
	// Renew reports whether the order replaces a valid certificate.
	Renew bool
	Why   string
}

// A first order waits until nginx serves the names in a new compose file, because CAs count
// failed challenges. The limit keeps one broken host from blocking all orders.
const (
	minSiteWait = 3 * time.Second
	maxSiteWait = 2 * time.Minute
)

// siteWait returns how long after the start of the active release a first order may start.
func siteWait(c state.Cluster) time.Duration {
	behind := func(h state.Host) bool { return !h.IsLost() && h.Routes < c.Rollout.Index }
	if c.Main().Spec.TLS.DNS == nil && slices.ContainsFunc(c.PermanentHosts(), behind) {
		return maxSiteWait
	}
	return minSiteWait
}

// Certificates returns the certificates to order now, most urgent first, and
// the time to check again, which is zero if only a state change matters.
//
// A name is due if it has no certificate, its certificate needs renewal, the
// configured CA has changed, or an operator requested an order. It is also due
// if the result of its last order was never recorded, because the ordering host
// crashed or lost leadership. An order waits for the backoff after a failure,
// unless an operator requested it, and a first order waits for nginx after
// the compose file changes. An imported certificate is replaced when it needs renewal.
//
// Certificates that expire soonest come first, then names without a
// certificate, fewest failures first. That keeps working sites working, and
// makes misconfigured names the last to use up the daily order limit.
//
// Side projects come after the main project, order nothing that a wildcard covers, and leave most of
// the CA's allowance to the main project.
func Certificates(c state.Cluster, now time.Time) (due []CertOrder, next time.Time) {
	if c = c.Main(); c.Spec.TLS == nil {
		return nil, time.Time{}
	}
	look := func(at time.Time) {
		if !at.IsZero() && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	var all []wanted
	for h := range c.SecureHosts() {
		if cert, covered := c.CoveringCertificate(h, now); covered {
			look(cert.NotAfter)
			continue
		}
		if !h.Ordered() || awaitsWildcard(c, h) {
			continue
		}
		if o, at := orderOf(c.For(h.Service), h.Name); now.Before(at) {
			look(at)
		} else {
			all = append(all, o)
		}
	}
	slices.SortStableFunc(all, func(a, b wanted) int {
		return cmp.Or(
			cmp.Compare(rank(a.side), rank(b.side)),
			-cmp.Compare(rank(a.Renew), rank(b.Renew)), a.expires.Compare(b.expires),
			cmp.Compare(a.failures, b.failures), cmp.Compare(a.Name, b.Name))
	})
	for _, o := range all {
		if left, again := c.CertOrdersLeft(o.Name, now); left <= len(due) {
			look(again)
			continue
		}
		if until, why := AllowanceWait(c, o.Name, now); why != "" {
			look(until)
			continue
		}
		c = CertificateReserve(c, o.Name, now)
		due = append(due, o.CertOrder)
	}
	return due, next
}

// awaitsWildcard reports whether the main project is about to get a wildcard certificate that
// covers a side project's hostname.
func awaitsWildcard(c state.Cluster, h state.SecureHost) bool {
	if order, _ := c.CertOrders.Get(h.Wildcard()); c.Owns(h.Service) || order.Failures > 0 {
		return false
	}
	for wildcard := range c.Spec.SecureHosts() {
		if wildcard.Name == h.Wildcard() && wildcard.Ordered() {
			return true
		}
	}
	return false
}

// wanted is an order with its sort keys.
type wanted struct {
	CertOrder
	expires  time.Time
	failures int
	side     bool
}

// orderOf returns the next order for a name and when it is due, with zero
// meaning now.
func orderOf(c state.Cluster, name string) (o wanted, at time.Time) {
	cert, has := c.Certificates.Get(name)
	order, _ := c.CertOrders.Get(name)
	o = wanted{Name: name, Renew: has, expires: cert.NotAfter, failures: order.Failures}
	o.side = c.Scope() != ""
	firstAttempt := order.Next
	if r, ok := c.Releases.Get(state.ReleaseKey(c.Spec.Revision)); ok && order.Next.IsZero() {
		firstAttempt = r.At.Add(siteWait(c))
	}
	switch {
	case order.Demanded:
		o.Why = "it was requested"
	case !has:
		o.Why = "there is no certificate yet"
		at = firstAttempt
	case !order.Began.IsZero() && order.Ended.IsZero():
		o.Why = "its last order did not complete"
		at = order.Next
	case cert.CA == "":
		o.Why, at = "the imported certificate is due for renewal", cert.RenewalDue()
		if firstAttempt.After(at) {
			at = firstAttempt
		}
	case cert.CA != c.Main().Spec.TLS.CA:
		o.Why = "the compose file specifies a different CA"
		at = order.Next
	default:
		o.Why = "it is due for renewal"
		at = cert.RenewAt
		if order.Next.After(at) {
			at = order.Next
		}
	}
	return o, at
}

func rank(first bool) int {
	if first {
		return 1
	}
	return 0
}

// renewalReserve returns the end of a certificate's lifetime that is reserved for its renewal: a tenth,
// but at least the minute that an order and a reload may take, unless that exceeds a third.
func renewalReserve(lifetime time.Duration) time.Duration {
	return max(lifetime/10, min(time.Minute, lifetime/3))
}

// Renewal returns when to renew a certificate, given the time that the CA
// suggests, which is zero if it suggests none. A CA may suggest any time up to
// expiry (RFC 9773, section 4.2), but the end of the lifetime is
// reserved for the renewal itself. A suggestion after expiry is ignored.
func Renewal(cert state.Certificate, wanted time.Time) time.Time {
	latest := cert.NotAfter.Add(-renewalReserve(cert.NotAfter.Sub(cert.NotBefore)))
	switch {
	case wanted.IsZero() || wanted.After(cert.NotAfter):
		return cert.RenewAt.UTC()
	case wanted.After(latest):
		return latest.UTC()
	}
	return wanted.UTC()
}
