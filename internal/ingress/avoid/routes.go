package avoid

import (
	"math"
	"slices"

	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// testSeconds is the intended time between the requests that test an avoided instance.
	testSeconds = 4
	// leastTotal and mostTotal limit the total weight of the other instances.
	leastTotal, mostTotal = 10, 10_000
)

// adjust routes around a site's avoided servers, and lets its reserve serve instead.
//
// An avoided server keeps a weight of 1, so that single requests test it without another reload. That
// takes round robin, because least connections prefers an idle server of any weight. A site that binds
// clients would move them if the weights changed, so it loses the server until the next test.
func (j *judge) adjust(site lbconfig.Site) lbconfig.Site {
	isOut := func(s lbconfig.Server) bool {
		r := j.records[serverOf(s)]
		return r != nil && r.out
	}
	var out []lbconfig.Server
	rate := 0.0
	trialFails := false
	for _, s := range site.Servers {
		if isOut(s) {
			s.Weight = 1
			s.Near = false
			out = append(out, s)
			r := j.records[serverOf(s)]
			rate = max(rate, r.rate)
			trialFails = trialFails || (s.Trial && r.latency == 0)
		}
	}
	if len(out) == 0 || site.Ingress.Health.IgnoreErrors {
		return site
	}
	others := slices.DeleteFunc(slices.Concat(site.Servers, site.Reserve), isOut)
	// A release whose first instance has never worked gets no second attempt on clients.
	others = slices.DeleteFunc(others, func(s lbconfig.Server) bool {
		r := j.records[serverOf(s)]
		return trialFails && s.Trial && (r == nil || r.latency == 0)
	})
	if len(others) == 0 {
		return site
	}
	site.Servers = others
	site.Reserve = nil
	if site.Ingress.BindsClients() {
		return site
	}
	total := 0
	for _, s := range others {
		total += max(1, s.Weight)
	}
	scale := max(1, min(max(testSeconds*rate, leastTotal), mostTotal)/float64(total))
	for n, s := range others {
		others[n].Weight = int(math.Round(scale * float64(max(1, s.Weight))))
	}
	site.Servers = append(others, out...)
	site.Ingress.Balance = lbconfig.BalanceRoundRobin
	return site
}
