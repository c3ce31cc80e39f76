package nginx_test

import (
	"errors"
	"net"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// Switch a port from one address to the wildcard and back, which a plain nginx
// reload cannot do.
func TestPublicAddressesChange(t *testing.T) { bothWays(t, testPublicAddressesChange) }

func testPublicAddressesChange(t *testing.T, p *private) {
	a, s := p.applier(ipv6), site("a", backend(t, "ok"))
	_, number, _ := net.SplitHostPort(p.public)
	answers := func(address string) bool {
		conn, err := net.Dial("tcp", address+":"+number)
		if err != nil {
			return false
		}
		return conn.Close() == nil
	}
	for _, step := range []struct {
		listen string
		also   bool // also reachable at another address
	}{{p.public, false}, {number, true}, {p.public, false}, {number, true}} {
		cfg := p.config(s)
		cfg.Listen = []string{step.listen}
		if _, err := a.Apply(t.Context(), cfg); err != nil {
			t.Fatalf("listen on %s: %v", step.listen, err)
		}
		if got := p.do("GET /", "Host: a.test"); got.body != "ok" {
			t.Errorf("listening on %s it answers %d %q", step.listen, got.StatusCode, got.body)
		}
		if got := answers("127.0.0.2"); got != step.also {
			t.Errorf("listening on %s it answers at another address: %v", step.listen, got)
		}
	}
}

// If nginx cannot bind the new addresses, it keeps the old ones.
func TestPublicAddressesThatAreTaken(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	a, s := p.applier(func(o *nginx.Options) { o.AnswerWithin = 3 * time.Second }), site("a", backend(t, "ok"))
	if _, err := p.applier().Apply(t.Context(), p.config(s)); err != nil {
		t.Fatal(err)
	}
	_, number, _ := net.SplitHostPort(p.public)
	other, err := net.Listen("tcp", "127.0.0.2:"+number)
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	for range 2 {
		cfg := p.config(s)
		cfg.Listen = []string{number}
		if _, err := a.Apply(t.Context(), cfg); !errors.Is(err, nginx.ErrNotServed) {
			t.Errorf("the port is taken, and the error is %v", err)
		}
		if got := p.do("GET /", "Host: a.test"); got.body != "ok" {
			t.Errorf("at the old address it answers %d %q", got.StatusCode, got.body)
		}
	}
}
