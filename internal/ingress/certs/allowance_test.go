package certs

import (
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// issueDue records every due order as issued, and returns their number. No CA is contacted.
func (p *previews) issueDue() int {
	due, _ := plan.Certificates(p.c, p.now)
	for _, o := range due {
		p.commit(state.BeginCertOrder{Name: o.Name, Host: "a"})
		p.add(o.Name)
	}
	return len(due)
}

func TestSideProjectsHaveAWeeklyAllowanceForEachDomain(t *testing.T) {
	names := []string{"pr.other.co.uk"}
	for n := range 25 {
		names = append(names, fmt.Sprintf("pr-%02d.preview%d.example.co.uk", n, n%2))
	}
	for ca, want := range map[string]int{"https://acme-v02.api.letsencrypt.org/directory": 1 + 1 + 20, "https://127.0.0.1:1/dir": 1 + 1 + 25} {
		p := newPreviews(t, state.TLS{CA: ca, OrdersPerDay: 200}, names...)
		// A failed order uses none of the allowance.
		p.commit(state.BeginCertOrder{Name: names[25], Host: "a"}, state.FailCertOrder{Name: names[25], Host: "a"})
		p.now = p.now.Add(time.Minute)
		if got := p.issueDue(); got != want {
			t.Errorf("%s: %d orders, want %d", ca, got, want)
		}
		for left, after := range map[int]time.Duration{0: state.CertWeek - time.Second, 27 - want: state.CertWeek} {
			due, _ := plan.Certificates(p.c, p.now.Add(after))
			first := 0
			for _, o := range due {
				if !o.Renew {
					first++
				}
			}
			if first != left {
				t.Errorf("%s: %d first orders after %s, want %d", ca, first, after, left)
			}
		}
	}
}

func TestSideProjectsPauseUntilARateLimitedMainNameHasItsCertificate(t *testing.T) {
	const www, pr = "www.example.test", "pr.example.test"
	p := newPreviews(t, state.TLS{}, pr)
	end := p.now.Add(202 * time.Minute).UTC()
	f, _ := errors.AsType[*Failure](asFailure(acme.Problem{
		Status: http.StatusTooManyRequests, Type: acme.ProblemTypeRateLimited,
		Detail: `too many certificates (50) already issued for "example.test" in the last 168h0m0s, retry after ` +
			end.Format("2006-01-02 15:04:05 MST") + ": see the rate limits",
	}))
	p.commit(state.BeginCertOrder{Name: www, Host: "a"}, state.FailCertOrder{Name: www, Host: "a", Limited: f.Limited, RetryAt: f.retryAt})
	p.now = end.Add(-time.Second)
	p.wantOrders()
	p.now = end.Add(time.Second)
	p.wantOrders(www)
	p.add(www)
	p.wantOrders(pr)
}
