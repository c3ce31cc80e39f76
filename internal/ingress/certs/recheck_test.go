package certs

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// checkResult is the result of every check.
type checkResult string

func (r checkResult) Check(context.Context, string, lbconfig.Ingress, string) string {
	return string(r)
}

func TestOrderFollowsCorrectDNS(t *testing.T) {
	const name, wrong, right = "www.example.test", "it has no record", ""
	for title, tc := range map[string]struct {
		checks    []checkResult
		isLimited bool
		orders    int
	}{
		"the record is created":    {checks: []checkResult{wrong, wrong, right, right}, orders: 1},
		"the record is too new":    {checks: []checkResult{wrong, right}},
		"the record stays wrong":   {checks: []checkResult{wrong, wrong}},
		"the record was right":     {checks: []checkResult{right, right}},
		"the check flaps":          {checks: []checkResult{wrong, right, right, wrong, right, right}, orders: 1},
		"the CA has set its limit": {checks: []checkResult{wrong, right, right}, isLimited: true},
	} {
		p := newPreviews(t, state.TLS{OrdersPerDay: 50}, "pr.test")
		fail := func() {
			failure := state.FailCertOrder{Name: name, Host: "a", Challenge: "http-01", Limited: tc.isLimited}
			p.commit(state.BeginCertOrder{Name: name, Host: "a"}, failure)
		}
		for range 4 {
			fail()
		}
		r, orders := recheck{cluster: p, demanded: map[string]time.Time{}}, 0
		for _, r.network = range tc.checks {
			p.now = p.now.Add(propagation / 2)
			p.check(r.once(t.Context()))
			if order, _ := p.c.CertOrders.Get(name); order.Demanded {
				orders++
				fail()
			}
		}
		if orders != tc.orders {
			t.Errorf("%s: %d early orders, want %d", title, orders, tc.orders)
		}
	}
}
