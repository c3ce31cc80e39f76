package nginx_test

import (
	"context"
	"net/http"
	"os"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

func TestUnfitHostFailsOnlyItsHealthCheck(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		shop := site("shop", backend(t, "shop"))
		for _, want := range []int{http.StatusOK, http.StatusServiceUnavailable, http.StatusOK} {
			c := p.config(shop)
			c.Unfit = want != http.StatusOK
			if _, err := p.applier().Apply(t.Context(), c); err != nil {
				t.Fatal(err)
			}
			if check, page := p.do("GET /health"), p.do("GET /health", "Host: shop.test"); check.StatusCode != want || page.body != "shop" {
				t.Errorf("the check gets %d, want %d, and the site responds with %q", check.StatusCode, want, page.body)
			}
		}
	})
}

func TestHealthFailsFromABootUntilTheHostIsAdmitted(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		shop, mark := site("shop", backend(t, "shop")), p.path("routed")
		expect := func(when string, want int, err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			if check, page := p.do("GET /health"), p.do("GET /", "Host: shop.test"); check.StatusCode != want || page.body != "shop" {
				t.Errorf("%s: the check gets %d, want %d, and the site responds with %q", when, check.StatusCode, want, page.body)
			}
		}
		apply := func(mark string, sites ...lbconfig.Site) error {
			c := p.config(sites...)
			c.BootMark = mark
			_, err := p.applier().Apply(t.Context(), c)
			return err
		}
		expect("without a mark", http.StatusOK, apply("", shop))
		expect("after an upgrade", http.StatusOK, apply(mark, shop))
		expect("after a boot", http.StatusServiceUnavailable, os.Remove(mark))
		expect("with new routes", http.StatusServiceUnavailable, apply(mark, shop, site("blog", backend(t, "blog"))))
		expect("once admitted", http.StatusOK, nginx.Admit(mark))
		p.stop()
		p.start()
		expect("after a restart of nginx and the daemon", http.StatusOK, apply(mark, shop))
	})
}

func TestUnreachableInstanceIsTheLastResort(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	p.change = append(p.change, withLua)
	for want, own := range map[string]string{"own": backend(t, "own"), "other": freeAddress(t)} {
		shop := site("shop", own, backend(t, "other"))
		shop.Servers, shop.Unreachable = shop.Servers[:1], shop.Servers[1:]
		p.serve(shop)
		for range 20 {
			if a := p.do("GET /", "Host: shop.test"); a.body != want {
				t.Fatalf("%d from %q, want %q", a.StatusCode, a.body, want)
			}
		}
	}
}

func TestRetryPrefersAnAvoidedInstanceToAnUnreachableOne(t *testing.T) {
	w := startWard(t, 3, func(s *lbconfig.Site) {
		s.Servers, s.Unreachable = s.Servers[:2], s.Servers[2:]
		s.Ingress.Retry = lbconfig.RetryIdempotent
	})
	w.visit(60, "/page")
	w.patients[0].fails.Store(true)
	wait.Until(t, "nginx avoids the instance", func(context.Context) error {
		w.visit(10, "/page")
		return wait.Expect(len(w.avoided()) > 0, "nginx avoids none")
	})
	w.patients[0].fails.Store(false)
	w.patients[1].drops.Store(true)
	if status, got := w.get("/page", 1), w.patients[2].got.Load(); status != http.StatusOK || got > 0 {
		t.Errorf("status %d, and the unreachable instance got %d requests", status, got)
	}
}
