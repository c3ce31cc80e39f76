package plan

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/supervisord/supervisord/internal/state"
)

// This file keeps side projects from using up the certificates that a CA issues to the main project.

const (
	// limitedCA is the host of Let's Encrypt, which issues 50 new certificates a week for each registered domain.
	limitedCA = "acme-v02.api.letsencrypt.org"
	// weeklyOrders is the part of that allowance that all side projects share.
	weeklyOrders = 20
)

// AllowanceWait returns why the order for a hostname must wait, and the earliest end of the wait. The reason is ""
// if the order may start. The main project, renewals and an operator's requests never wait.
func AllowanceWait(c state.Cluster, name string, now time.Time) (until time.Time, why string) {
	c = c.Main()
	if order, _ := c.CertOrders.Get(name); order.Demanded || !isFirstSideOrder(c, name) {
		return time.Time{}, ""
	}
	for h := range c.Spec.SecureHosts() {
		// The pause outlasts Next, because the main project's retry must get the CA's next certificate.
		if order, _ := c.CertOrders.Get(h.Name); order.Limited && h.Ordered() {
			return later(order.Next, now.Add(time.Minute)), "the CA is rate-limiting the main project, which goes first"
		}
	}
	domain := RegisteredDomain(name)
	recent := slices.DeleteFunc(slices.Clone(c.SideOrders), func(o state.SideOrder) bool {
		return now.Sub(o.At) >= state.CertWeek || RegisteredDomain(o.Name) != domain
	})
	// The CA treats another order for the same name as a renewal.
	counted := slices.ContainsFunc(recent, func(o state.SideOrder) bool { return o.Name == name })
	if counted || len(recent) < weeklyOrders || !IsRateLimited(c.Spec.TLS) {
		return time.Time{}, ""
	}
	return recent[len(recent)-weeklyOrders].At.Add(state.CertWeek),
		fmt.Sprintf("side projects have had their %d certificates a week for %s; use a wildcard certificate", weeklyOrders, domain)
}

// CertificateReserve returns the state as Wait must see it once the order for a hostname has started.
func CertificateReserve(c state.Cluster, name string, now time.Time) state.Cluster {
	if isFirstSideOrder(c, name) && !slices.ContainsFunc(c.SideOrders, func(o state.SideOrder) bool { return o.Name == name }) {
		c.SideOrders = append(slices.Clip(c.SideOrders), state.SideOrder{Name: name, At: now})
	}
	return c
}

func isFirstSideOrder(c state.Cluster, name string) bool {
	_, renews := c.Certificates.Get(name)
	return !renews && c.ProjectOfHostname(name) != ""
}

// IsRateLimited reports whether the CA limits the weekly certificates of a registered domain.
func IsRateLimited(t *state.TLS) bool {
	if t == nil {
		return false
	}
	ca, err := url.Parse(t.CA)
	return err == nil && ca.Hostname() == limitedCA
}

// RegisteredDomain returns the public suffix of a hostname with one more label. A name that is itself a
// public suffix is its own domain.
func RegisteredDomain(name string) string {
	name = strings.TrimPrefix(name, "*.")
	if domain, err := publicsuffix.EffectiveTLDPlusOne(name); err == nil {
		return domain
	}
	return name
}
