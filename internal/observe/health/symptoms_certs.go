package health

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// States of a host name's certificate.
const (
	CertGood    = "good"
	CertNone    = "none"
	CertOverdue = "overdue"
	CertExpired = "expired"
)

// CertState returns the state of an existing certificate.
func CertState(c state.Certificate, now time.Time) string {
	switch {
	case !now.Before(c.NotAfter):
		return CertExpired
	case problems.Overdue(c, now):
		return CertOverdue
	}
	return CertGood
}

// CertsHealth returns the health of a view's certificates, or false if no host name uses TLS.
// unserved maps a host name to the reason why this host does not serve its certificate.
func CertsHealth(c state.Cluster, now time.Time, unserved map[string]string) (status, detail string, ok bool) {
	hosts := slices.SortedFunc(c.Spec.SecureHosts(), func(a, b state.SecureHost) int { return strings.Compare(a.Name, b.Name) })
	if len(hosts) == 0 {
		return "", "", false
	}
	for _, name := range slices.Sorted(maps.Keys(unserved)) {
		if c.ProjectOfHostname(name) != c.Scope() {
			continue
		}
		return exchange.Degraded, fmt.Sprintf("%s is not served with its certificate on this host: %s", name, unserved[name]), true
	}
	count := map[string]int{}
	firstBad := ""
	for _, h := range hosts {
		certState := CertNone
		if cert, has := c.CertificateOf(h); has {
			certState = CertState(cert, now)
		}
		count[certState]++
		if certState != CertGood && firstBad == "" {
			firstBad = fmt.Sprintf("; %s: %s", h.Name, certState)
			if order, _ := c.CertOrders.Get(h.Name); h.Ordered() && order.Error != "" {
				firstBad += ": " + order.Error
			}
		}
	}
	detail = fmt.Sprintf("%d of %d hostnames have a valid certificate%s", count[CertGood], len(hosts), firstBad)
	switch {
	case count[CertExpired] > 0:
		return exchange.Unhealthy, detail, true
	case count[CertGood] < len(hosts):
		return exchange.Degraded, detail, true
	}
	return exchange.Healthy, detail, true
}
