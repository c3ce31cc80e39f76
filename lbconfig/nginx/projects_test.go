package nginx_test

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

func sideSite(project, service string, backends ...string) lbconfig.Site {
	s := site(project+"."+service, backends...)
	s.Project = project
	return s
}

func TestSideProjectsWithLongNames(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		other := backend(t, "other")
		sites := []lbconfig.Site{sideSite("a", "b", backend(t, "side")), site("a-b", other), site("a_2eb", other)}
		sites[2].Ingress.Hosts = []string{"encoded.test"}
		for n := range 40 {
			s := sideSite(fmt.Sprintf("%s%02d", strings.Repeat("p-", 19), n), strings.Repeat("s-", 29)+"s", other)
			sites = append(sites, s)
		}
		for range 2 {
			p.serve(sites...)
			for n, want := range map[int]string{0: "side", 1: "other", 2: "other", 42: "other"} {
				if a := p.do("GET /", "Host: "+sites[n].Ingress.Hosts[0]); a.body != want {
					t.Errorf("%s: got %q", sites[n].Service, a.body)
				}
			}
			p.writeConf(p.stock("access_log off;")) // has the default hash sizes
		}
	})
}

func TestSideProjectsNeverBlockTheMainProject(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	side, production := backend(t, "side"), backend(t, "production")
	if err := os.WriteFile(p.path("extra.conf"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	decayed, good := sideSite("a", "decayed", side), sideSite("a", "good", side)
	decayed.Ingress.Directives = text("a.conf", "include "+p.path("extra.conf")+";")
	p.serve(decayed, good)
	if err := os.Remove(p.path("extra.conf")); err != nil {
		t.Fatal(err)
	}
	clashing := sideSite("a", "clashing", side)
	clashing.Ingress.Hosts = []string{"web.test"}
	out, err := p.applier().Apply(t.Context(), p.config(decayed, good, clashing, site("web", production)))
	if err != nil || !slices.Equal(slices.Sorted(maps.Keys(out.Rejected)), []string{"a.clashing", "a.decayed"}) {
		t.Fatal(out.Rejected, err)
	}
	for host, want := range map[string]string{"web.test": "production", "a.good.test": "side"} {
		if a := p.do("GET /", "Host: "+host); a.body != want {
			t.Errorf("%s: got %q", host, a.body)
		}
	}
}

func TestReservedDomainNeverReachesAWiderSite(t *testing.T) {
	t.Parallel()
	p := startNginx(t)
	production, preview := site("web", backend(t, "production")), sideSite("pr-1", "web", backend(t, "preview"))
	production.Ingress.Hosts, preview.Ingress.Hosts = []string{"*.shop.test", "*.own.test", lbconfig.AnyHost}, []string{"pr-1.preview.shop.test"}
	cfg := p.config(production, preview)
	cfg.Reserved = []string{"preview.shop.test", "previews.test", "preview.shop.test", "own.test"}
	if out, err := p.applier().Apply(t.Context(), cfg); err != nil || len(out.Rejected) > 0 {
		t.Fatal(out.Rejected, err)
	}
	for host, want := range map[string]string{
		"pr-1.preview.shop.test": "preview", "www.shop.test": "production", "other.test": "production", "a.own.test": "production",
		"pr-2.preview.shop.test": "no such site", "a.pr-1.preview.shop.test": "no such site", "pr-2.previews.test": "no such site",
	} {
		if a := p.do("GET /", "Host: "+host); strings.TrimSpace(a.body) != want {
			t.Errorf("%s: got %q, want %q", host, a.body, want)
		}
	}
}

func TestOnlyAPreviewsSiteReloadsNginxWithLua(t *testing.T) {
	t.Parallel()
	bothWays(t, func(t *testing.T, p *private) {
		production, lua := site("web", backend(t, "production")), len(p.change) > 0
		preview := func(backends ...string) []lbconfig.Site {
			s := sideSite("pr-1", "web", backends...)
			s.Sleep = lbconfig.Sleep{Timeout: time.Minute, Hold: len(backends) == 0, Healthy: len(backends) == 0}
			return []lbconfig.Site{production, s}
		}
		old, next := backend(t, "old"), backend(t, "next")
		p.serve(production)
		for _, step := range []struct {
			event   string
			sites   []lbconfig.Site
			reloads bool
		}{
			{"first deploy", preview(), true},
			{"first instance", preview(old), !lua},
			{"surge of a redeploy", preview(old, next), !lua},
			{"end of a redeploy", preview(next), !lua},
			{"sleep or eviction", preview(), !lua},
			{"wake", preview(next), !lua},
			{"removal", []lbconfig.Site{production}, true},
		} {
			if got := p.serve(step.sites...).Reloaded; got != step.reloads {
				t.Errorf("%s: reloaded is %t", step.event, got)
			}
		}
	})
}
