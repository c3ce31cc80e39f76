package state

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Domain is a hostname that the application lists for a customer; see x-ingress.domains. Its certificate and order
// are separate from the compose file's, so that they share no limit and cause no events.
type Domain struct {
	// Name is lowercase ASCII.
	Name string `json:"name"`
	// Since is when the name was listed, or when its check started to fail.
	Since time.Time `json:"since"`
	// Left is when the name left the list, or zero. The record stays in case the name returns.
	Left time.Time `json:"left,omitzero"`
	// Astray is the reason why the name does not lead to the cluster, or "".
	Astray      string      `json:"astray,omitempty"`
	Order       CertOrder   `json:"order,omitzero"`
	Certificate Certificate `json:"certificate,omitzero"`
	// Issued is when the first certificate was stored.
	Issued time.Time `json:"issued,omitzero"`
}

// Served reports whether the hosts serve the name.
func (d Domain) Served() bool { return d.Left.IsZero() && d.Certificate.Fingerprint != "" }

// ServedDomains counts the domains that are listed and have a certificate.
func (c Cluster) ServedDomains() (n int) {
	for d := range c.Domains.Values() {
		if d.Served() {
			n++
		}
	}
	return n
}

// DomainSite returns the service that has x-ingress.domains.
func (s Spec) DomainSite() (Service, bool) {
	for _, service := range s.Services {
		if service.Ingress != nil && service.Ingress.Domains != nil {
			return service, true
		}
	}
	return Service{}, false
}

// DomainWarnings returns a warning if customers' domains stop being served when next replaces the active spec.
func (c Cluster) DomainWarnings(next Spec) []string {
	site, had := c.Spec.DomainSite()
	if _, has := next.DomainSite(); has || !had || c.Scope() != "" {
		return nil
	}
	served := c.ServedDomains()
	if served == 0 {
		return nil
	}
	return []string{fmt.Sprintf("%s: x-ingress.domains is removed, which takes %d of the customers' domains offline", site.Name, served)}
}

// coveredDomain returns a hostname of a spec that would take a served domain, or "".
func (c Cluster) coveredDomain(spec Spec) string {
	for _, service := range slices.Sorted(maps.Keys(spec.Services)) {
		if spec.Services[service].Ingress == nil {
			continue
		}
		for _, host := range spec.Services[service].Ingress.Hosts {
			suffix, wildcard := strings.CutPrefix(strings.ToLower(host), "*")
			for d := range c.Domains.Values() {
				matches := d.Name == suffix || (wildcard && strings.HasSuffix(d.Name, suffix))
				if d.Served() && matches {
					return host
				}
			}
		}
	}
	return ""
}

// DomainList is the status of the application's list of domains.
type DomainList struct {
	// Version changes whenever the served names or their certificates may have changed.
	Version uint64 `json:"version,omitempty"`
	// Error is the reason why the last list was rejected, and ErrorSince is when lists started to be rejected.
	Error      string    `json:"error,omitempty"`
	ErrorSince time.Time `json:"error_since,omitzero"`
	// Held is the number of names that the list has lost, and that stay until an operator acknowledges the loss.
	// Acknowledged is the number that an operator has acknowledged.
	Held         int `json:"held,omitempty"`
	Acknowledged int `json:"acknowledged,omitempty"`
	// Skipped has the first of the list's entries that are not served, and SkippedCount counts all of them.
	Skipped      []SkippedDomain `json:"skipped,omitempty"`
	SkippedCount int             `json:"skipped_count,omitempty"`
	// OrderTimes lists the start times of the orders that count toward the limit, oldest first.
	OrderTimes []time.Time `json:"order_times,omitempty"`
}

// SkippedDomain is an entry of the list that cannot be a customer's hostname.
type SkippedDomain struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// Let's Encrypt allows an account 300 orders in three hours. The customers' share leaves more
// than DefaultOrdersPerDay to the compose files.
const (
	domainOrders      = 240
	domainOrderWindow = 3 * time.Hour
)

func (l DomainList) recentOrders(now time.Time) []time.Time {
	return slices.DeleteFunc(slices.Clone(l.OrderTimes), func(at time.Time) bool { return now.Sub(at) >= domainOrderWindow })
}

// OrdersLeft returns how many orders for domains may start now and, if none may, when the next one may.
func (l DomainList) OrdersLeft(now time.Time) (left int, again time.Time) {
	recent := l.recentOrders(now)
	if len(recent) < domainOrders {
		return domainOrders - len(recent), time.Time{}
	}
	return 0, recent[len(recent)-domainOrders].Add(domainOrderWindow)
}

// ListDomains records the differences between the state and the application's list.
type ListDomains struct {
	Add    []string `json:"add,omitempty"`
	Remove []string `json:"remove,omitempty"`
	// Forget deletes records with their certificates.
	Forget []string `json:"forget,omitempty"`
	// These fields are as in DomainList.
	Error        string          `json:"error,omitempty"`
	Held         int             `json:"held,omitempty"`
	Skipped      []SkippedDomain `json:"skipped,omitempty"`
	SkippedCount int             `json:"skipped_count,omitempty"`
}

func (cmd ListDomains) apply(ch *change) error {
	for _, name := range cmd.Add {
		if d, known := ch.Domains.Get(name); !known || !d.Left.IsZero() {
			d.Name = name
			d.Since = ch.now
			d.Left = time.Time{}
			d.Astray = ""
			ch.Domains = ch.Domains.Put(name, d)
		}
	}
	for _, name := range cmd.Remove {
		if d, known := ch.Domains.Get(name); known && d.Left.IsZero() {
			d.Left = ch.now
			ch.Domains = ch.Domains.Put(name, d)
		}
	}
	for _, name := range cmd.Forget {
		ch.Domains = ch.Domains.Delete(name)
	}
	if ch.Domains.Len() == 0 {
		// A snapshot restores an empty table as the zero value.
		ch.Domains = Table[Domain]{}
	}
	l := &ch.DomainList
	if len(cmd.Add)+len(cmd.Remove)+len(cmd.Forget) > 0 {
		l.Version = ch.index
	}
	if cmd.Error == "" {
		l.ErrorSince = time.Time{}
	} else if l.Error == "" {
		l.ErrorSince = ch.now
	}
	if cmd.Held == 0 {
		l.Acknowledged = 0
	}
	l.Error = cmd.Error
	l.Held = cmd.Held
	l.Skipped = cmd.Skipped
	l.SkippedCount = cmd.SkippedCount
	return nil
}

// AcknowledgeDomains allows the removal of the names that the list has lost.
type AcknowledgeDomains struct{}

func (AcknowledgeDomains) apply(ch *change) error {
	if ch.DomainList.Held == 0 {
		return refuse("no removal of domains is waiting for an acknowledgment")
	}
	ch.DomainList.Acknowledged = ch.DomainList.Held
	return nil
}

// CheckDomains records whether names lead to the cluster.
type CheckDomains struct {
	// Astray maps each name to Domain.Astray.
	Astray map[string]string `json:"astray"`
}

func (cmd CheckDomains) apply(ch *change) error {
	for name, reason := range cmd.Astray {
		if d, known := ch.Domains.Get(name); known {
			if d.Astray == "" && reason != "" {
				d.Since = ch.now
			}
			d.Astray = reason
			ch.Domains = ch.Domains.Put(name, d)
		}
	}
	return nil
}

// OrderDomain applies one step of a certificate order to a domain. Exactly one field is set.
type OrderDomain struct {
	Begin  *BeginCertOrder    `json:"begin,omitempty"`
	Fail   *FailCertOrder     `json:"fail,omitempty"`
	Keep   *KeepCertificate   `json:"keep,omitempty"`
	Demand *DemandCertificate `json:"demand,omitempty"`
	Plan   *PlanRenewal       `json:"plan,omitempty"`
}

func (cmd OrderDomain) name() string {
	switch {
	case cmd.Begin != nil:
		return cmd.Begin.Name
	case cmd.Fail != nil:
		return cmd.Fail.Name
	case cmd.Keep != nil:
		return cmd.Keep.Certificate.Name
	case cmd.Demand != nil:
		return cmd.Demand.Name
	case cmd.Plan != nil:
		return cmd.Plan.Name
	}
	return ""
}

func (cmd OrderDomain) apply(ch *change) (err error) {
	d, known := ch.Domains.Get(cmd.name())
	ordersUnlisted := !d.Left.IsZero() && (cmd.Begin != nil || cmd.Demand != nil)
	if !known || ordersUnlisted {
		return refuse("the application does not list the domain %q", cmd.name())
	}
	switch {
	case cmd.Begin != nil:
		err = ch.beginDomainOrder(&d, cmd.Begin.Host)
	case cmd.Fail != nil:
		if d.Order, err = cmd.Fail.recordIn(d.Order, ch); err == nil && cmd.Fail.Unreachable {
			ch.DomainList.OrderTimes = withoutOrder(ch.DomainList.OrderTimes, d.Order.Began)
		}
	case cmd.Keep != nil:
		err = ch.keepDomainCertificate(&d, *cmd.Keep)
	case cmd.Demand != nil:
		// The checks start again at their shortest interval.
		d.Order.Demanded = true
		d.Since = ch.now
	case d.Certificate.Fingerprint != cmd.Plan.Fingerprint:
		err = refuse("%s has another certificate", d.Name)
	default:
		d.Certificate.RenewAt = cmd.Plan.RenewAt
		d.Certificate.Looked = ch.now
	}
	if err == nil {
		ch.Domains = ch.Domains.Put(d.Name, d)
	}
	return err
}

func (ch *change) beginDomainOrder(d *Domain, host string) error {
	if left, again := ch.DomainList.OrdersLeft(ch.now); left == 0 {
		return refuse("the order limit for domains has been reached; the next order can start at %s", again.UTC().Format(time.RFC3339))
	}
	o := &d.Order
	o.Name = d.Name
	o.Host = host
	o.Began = ch.now
	o.Ended = time.Time{}
	o.Demanded = false
	d.Astray = ""
	ch.DomainList.OrderTimes = append(ch.DomainList.recentOrders(ch.now), ch.now)
	return nil
}

func (ch *change) keepDomainCertificate(d *Domain, cmd KeepCertificate) error {
	if err := cmd.check(ch); err != nil || d.Certificate.Fingerprint == cmd.Certificate.Fingerprint {
		return err
	}
	d.Certificate, d.Order = cmd.Certificate, CertOrder{Name: d.Name, Began: d.Order.Began, Ended: ch.now, Host: d.Order.Host}
	if d.Certificate.Since = ch.now; d.Issued.IsZero() {
		d.Issued = ch.now
	}
	ch.DomainList.Version = ch.index
	return nil
}

// domainsSetBack shifts the times of the domains after the cluster time was set back.
func (c Cluster) domainsSetBack(s shift) Cluster {
	c.DomainList = shiftedOne(s, c.DomainList)
	if c.Domains.Len() > 0 {
		c.Domains = convert(c.Domains, func(old Domain) Domain {
			d := shiftedOne(s, old)
			d.Certificate = old.Certificate.setBack(s)
			return d
		})
	}
	return c
}
