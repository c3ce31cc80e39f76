package nginx_test

import (
	"net/http"
	"testing"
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
