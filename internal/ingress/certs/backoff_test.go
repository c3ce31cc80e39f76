package certs

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestOutageOfTheCADoesNotLengthenLaterBackoffs(t *testing.T) {
	const name = "www.example.test"
	p := newPreviews(t, state.TLS{OrdersPerDay: 50}, "pr.test")
	fail := func(f Failure) time.Duration {
		last, _ := p.c.CertOrders.Get(name)
		cmd := state.FailCertOrder{Name: name, Host: "a", Unreachable: f.Unreachable, RetryAt: f.nextAttempt(last, p.now)}
		p.now = p.now.Add(time.Second)
		p.commit(state.BeginCertOrder{Name: name, Host: "a"}, cmd)
		order, _ := p.c.CertOrders.Get(name)
		p.now = order.Next
		return order.Next.Sub(order.Ended).Round(time.Minute)
	}
	for range 8 {
		fail(Failure{Unreachable: true})
	}
	for n := 3; n < 10; n++ {
		if got := fail(Failure{}); got != state.CertBackoff(n) {
			t.Errorf("the pause is %s, want %s", got, state.CertBackoff(n))
		}
	}
}
