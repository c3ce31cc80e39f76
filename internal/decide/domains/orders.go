package domains

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// newReserve is the part of the order limit that renewals with time to spare leave to new names.
	newReserve = 60
	// weeklyOrders limits the first certificates for names in one of the team's own registered domains.
	// With those of side projects, they leave the main project 10 of Let's Encrypt's 50.
	weeklyOrders = 20
)

// urgency orders the domains that need a certificate.
type urgency int

const (
	expiring urgency = iota
	missing
	renewable
	notDue
)

func urgencyOf(d state.Domain, ca string, now time.Time) urgency {
	switch cert := d.Certificate; {
	case !d.Left.IsZero():
		return notDue
	case cert.Fingerprint == "":
		return missing
	case d.Order.Demanded || cert.NotAfter.Sub(now) < cert.NotAfter.Sub(cert.NotBefore)/6:
		return expiring
	case !d.Order.Began.IsZero() && d.Order.Ended.IsZero():
		// The order may have been requested by an operator, and then interrupted by an election.
		return expiring
	case cert.CA != ca || !now.Before(cert.RenewAt):
		return renewable
	}
	return notDue
}

// Limits holds what the orders of domains must leave to the team.
type Limits struct {
	ca  string
	now time.Time
	// Left is the number of orders that may start.
	Left  int
	again time.Time
	// teamLimited is set while the CA rate-limits a name of the main project.
	teamLimited bool
	// weekly maps the team's registered domains to the week's first certificates. It is empty if the CA has no such limit.
	weekly map[string]int
}

// LimitsOf returns the limits of a cluster that has a site.
func LimitsOf(c state.Cluster, now time.Time) Limits {
	c = c.Main()
	l := Limits{now: now, weekly: map[string]int{}}
	if c.Spec.TLS != nil {
		l.ca = c.Spec.TLS.CA
	}
	l.Left, l.again = c.DomainList.OrdersLeft(now)
	for h := range c.Spec.SecureHosts() {
		// The pause covers the team's retry. It ends then, because that name may have a limit of its own.
		if o, _ := c.CertOrders.Get(h.Name); o.Limited && h.Ordered() && o.Next.Sub(now).Abs() < 10*time.Minute {
			l.teamLimited = true
		}
		if plan.IsRateLimited(c.Spec.TLS) {
			l.weekly[plan.RegisteredDomain(h.Name)] = 0
		}
	}
	for d := range c.Domains.Values() {
		ordering := d.Issued.IsZero() && !d.Order.Began.IsZero() && d.Order.Ended.IsZero()
		if len(l.weekly) > 0 && (ordering || now.Sub(d.Issued) < state.CertWeek) {
			l.count(d.Name)
		}
	}
	return l
}

func (l Limits) count(name string) {
	if domain := plan.RegisteredDomain(name); l.ofTeam(domain) {
		l.weekly[domain]++
	}
}

func (l Limits) ofTeam(domain string) bool {
	_, found := l.weekly[domain]
	return found
}

// Wait returns why the order for a domain cannot start, or "".
func (l Limits) Wait(d state.Domain) string {
	u := urgencyOf(d, l.ca, l.now)
	switch domain := plan.RegisteredDomain(d.Name); {
	case l.teamLimited:
		return "the CA is rate-limiting the compose file's own names, which go first"
	case u == missing && l.weekly[domain] >= weeklyOrders:
		return fmt.Sprintf("customers have had their %d certificates a week for %s; add a wildcard to x-ingress.hosts", weeklyOrders, domain)
	case l.Left == 0:
		return "the order limit has been reached until " + l.again.UTC().Format(time.RFC3339)
	case u == renewable && l.Left <= newReserve:
		return "the rest of the order limit is reserved for new names"
	}
	return ""
}

// Take counts an order that has started.
func (l *Limits) Take(d state.Domain) {
	if l.Left = max(0, l.Left-1); d.Issued.IsZero() {
		l.count(d.Name)
	}
}

// Due returns the domains that need a certificate and have no backoff, starting with the most urgent.
func (l Limits) Due(c state.Cluster) (all []state.Domain) {
	// A name that a site has taken stays listed until the list is read again, which waits for a ready instance.
	team := teamNamesOf(c)
	for d := range c.Domains.Values() {
		if urgencyOf(d, l.ca, l.now) != notDue && (d.Order.Demanded || !l.now.Before(d.Order.Next)) && !team.has(d.Name) {
			all = append(all, d)
		}
	}
	slices.SortStableFunc(all, func(a, b state.Domain) int {
		return cmp.Or(cmp.Compare(urgencyOf(a, l.ca, l.now), urgencyOf(b, l.ca, l.now)), a.Certificate.NotAfter.Compare(b.Certificate.NotAfter),
			cmp.Compare(a.Order.Failures, b.Order.Failures), b.Since.Compare(a.Since))
	})
	return all
}

// CheckEvery returns the interval between the checks of a name that does not lead to the cluster. Most
// customers set their record within minutes, and some never do. The longest interval allows ten checks a
// second for the number of names that are due.
func CheckEvery(d state.Domain, now time.Time, due int) time.Duration {
	return min(max(now.Sub(d.Since)/30, 5*time.Second), max(time.Minute, time.Duration(due)*time.Second/10))
}

// The states of a listed name.
const (
	WaitingForDNS = "waiting_for_dns"
	Ordering      = "ordering"
	Serving       = "serving"
	Failing       = "failing"
	Skipped       = "skipped"
)

// Status returns the state of a listed domain. The reason is "" if nothing is in the way.
func (l Limits) Status(d state.Domain) (status, reason string) {
	due := urgencyOf(d, l.ca, l.now) != notDue
	switch {
	case due && hasTeamFault(d):
		status = Failing
		reason = d.Astray
	case due && d.Astray != "":
		status = WaitingForDNS
		reason = d.Astray
	case due && d.Order.Failures > 0:
		status = Failing
		reason = d.Order.Error
	case due && (d.Order.Began.IsZero() || !d.Order.Ended.IsZero()):
		status, reason = Ordering, l.Wait(d)
	case due:
		status = Ordering
	}
	if d.Served() && l.now.Before(d.Certificate.NotAfter) {
		if status = Serving; reason != "" {
			reason = "the certificate cannot be renewed yet: " + reason
		}
	}
	return cmp.Or(status, Ordering), reason
}

// correctAddress marks the values of Domain.Astray that are the team's fault. They are stored, so it must not change.
const correctAddress = ", which is correct, but "

// TeamFault returns Domain.Astray for a name whose check fails at one of the site's own addresses.
func TeamFault(address, fault string) string {
	return "it resolves to " + address + correctAddress + fault
}

// hasTeamFault reads only the clause after the address, because later clauses may quote a customer's server.
func hasTeamFault(d state.Domain) bool {
	before, _, found := strings.Cut(d.Astray, correctAddress)
	return found && !strings.Contains(before, ",")
}

// FailingTogether returns the served domains that cannot be renewed, if there are too many to blame their customers.
// That is half of the valid certificates, or a tenth of all if no certificate has been issued since they became due.
func (l Limits) FailingTogether(c state.Cluster) []state.Domain {
	var blocked []state.Domain
	var lastIssued time.Time
	expired := func(d state.Domain) bool { return !l.now.Before(d.Certificate.NotAfter) }
	var served, valid int
	for d := range c.Domains.Values() {
		if !d.Served() {
			continue
		}
		served++
		if !expired(d) {
			valid++
		}
		if d.Certificate.Since.After(lastIssued) {
			lastIssued = d.Certificate.Since
		}
		if failing := d.Astray != "" || d.Order.Failures > 1; failing && urgencyOf(d, l.ca, l.now) != notDue {
			blocked = append(blocked, d)
		}
	}
	// Former customers may stay in the list long after their certificates have expired.
	if expiring := slices.DeleteFunc(slices.Clone(blocked), expired); len(expiring) > smallLoss && 2*len(expiring) >= valid {
		return expiring
	}
	streak := slices.DeleteFunc(blocked, func(d state.Domain) bool { return d.Certificate.RenewAt.Before(lastIssued) })
	if len(streak) > smallLoss && 10*len(streak) >= served {
		return streak
	}
	return nil
}

// NeedsOperator reports whether the checks or orders for a domain keep failing for a reason that its customer cannot fix.
// checked reports whether names are checked before their orders.
func NeedsOperator(d state.Domain, checked bool) bool {
	if d.Left.IsZero() && hasTeamFault(d) {
		return true
	}
	if !d.Left.IsZero() || d.Astray != "" || d.Order.Failures < 2 {
		return false
	}
	// The error starts with the type of the ACME problem (RFC 8555, section 6.7).
	switch kind, _, _ := strings.Cut(d.Order.Error, ":"); kind {
	case "caa", "dns", "rejectedIdentifier":
		return false
	case "connection", "unauthorized", "incorrectResponse", "tls":
		return checked
	}
	return true
}
