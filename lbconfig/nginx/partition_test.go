package nginx_test

import (
	"context"
	"net/http"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/lbconfig"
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
