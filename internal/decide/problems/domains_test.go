package problems

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestDomainsThatFailTogetherRaiseAProblem(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct {
		// The ages are those of the certificates, in days. A certificate is due after 60, and expires after 90.
		blocked, blockedAge, others, othersAge int
		raised                                 bool
	}{
		"all":                      {3, 61, 0, 0, true},
		"all have expired":         {3, 91, 0, 0, true},
		"most":                     {6, 70, 4, 1, true},
		"all that have been due":   {10, 66, 90, 7, true},
		"two customers have left":  {2, 70, 0, 0, false},
		"others are renewed":       {10, 66, 90, 1, false},
		"many have left over time": {6, 200, 4, 1, false},
	} {
		c := state.New()
		c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{Domains: &lbconfig.Domains{}}}}
		add := func(count, age int, astray string) {
			at := now.Add(-time.Duration(age) * day)
			cert := state.Certificate{Fingerprint: "1", Since: at, NotBefore: at, RenewAt: at.Add(60 * day), NotAfter: at.Add(90 * day)}
			for range count {
				d := state.Domain{Name: fmt.Sprint(c.Domains.Len(), ".test"), Astray: astray, Certificate: cert}
				c.Domains = c.Domains.Put(d.Name, d)
			}
		}
		add(tc.blocked, tc.blockedAge, "its DNS lookup fails")
		add(tc.others, tc.othersAge, "")
		all := Find(View{Now: now, Cluster: c, Connected: true})
		if slices.ContainsFunc(all, func(p Problem) bool { return p.Key == "domains_expiring" }) != tc.raised {
			t.Errorf("%s: got %+v", name, all)
		}
	}
}
