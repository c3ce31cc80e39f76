package plan_test

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// inV2 returns the statuses of a route that works in every other definition.
func inV2(status int) func(state.Instance) int {
	return func(i state.Instance) int {
		if isV2(i) {
			return status
		}
		return http.StatusOK
	}
}

func inAll(status int) func(state.Instance) int { return func(state.Instance) int { return status } }

// harmlessChanges makes half of the releases retire or redirect up to three routes. On a third of the sites, a
// scanner guesses paths and IDs once a new instance serves.
func harmlessChanges(v *visited, random *rand.Rand, loads []routeLoad) {
	if random.IntN(2) == 0 {
		statuses := []int{http.StatusMovedPermanently, http.StatusUnauthorized, http.StatusNotFound, http.StatusGone}
		for n := range 1 + random.IntN(3) {
			loads[n].status = inV2(statuses[random.IntN(len(statuses))])
		}
	}
	if random.IntN(3) == 0 {
		for _, path := range []string{"/.env", "/wp-login.php", "/items/0", loads[3].path, loads[4].path} {
			v.byRoute.later = append(v.byRoute.later, routeLoad{path: path, rate: 4, client: 8, status: inAll(http.StatusNotFound)})
		}
	}
}

// pages returns routes that share 15 requests per second, and have a status in v2.
func pages(routes, status int) (all []routeLoad) {
	for n := range routes {
		all = append(all, routeLoad{path: fmt.Sprintf("/%c", 'a'+n), rate: 15 / float64(routes), status: inV2(status)})
	}
	return all
}

// visitPages returns a site that has had only the given routes for half a minute.
func visitPages(t *testing.T, replicas int, loads []routeLoad) *visited {
	v := visit(t, 1, shop("web", "v1", replicas))
	v.browse(1)
	v.byRoute.loads = loads
	v.serve(30)
	return v
}

func TestReleaseWithoutPagesFails(t *testing.T) {
	works := func(path string) routeLoad { return routeLoad{path: path, rate: 2} }
	gone := func(path string) routeLoad { return routeLoad{path: path, rate: 4, status: inV2(http.StatusNotFound)} }
	later := func(path string, status int) routeLoad {
		return routeLoad{path: path, rate: 10, status: func(i state.Instance) int {
			if isV2(i) {
				return status
			}
			return http.StatusNotFound
		}}
	}
	scanner := routeLoad{path: "/a", rate: 50, client: 7, status: inV2(http.StatusNotFound)}
	for name, tc := range map[string]struct {
		loads []routeLoad
		fails bool
	}{
		"an unknown hostname":      {pages(3, http.StatusBadRequest), true},
		"a redirect loop":          {pages(3, http.StatusMovedPermanently), true},
		"everything is forbidden":  {pages(2, http.StatusForbidden), true},
		"only the front page":      {[]routeLoad{{path: "/", rate: 15, status: inV2(http.StatusNotFound)}}, true},
		"only files work":          {append(pages(3, http.StatusBadRequest), works("/favicon.ico"), works("/robots.txt")), true},
		"one route of nine works":  {append(pages(8, http.StatusNotFound), works("/ping")), true},
		"a retired route":          {append(pages(1, http.StatusGone), works("/items")), false},
		"the only route is gone":   {pages(1, http.StatusNotFound), false},
		"three retired routes":     {append(pages(3, http.StatusNotFound), works("/items")), false},
		"the front page redirects": {[]routeLoad{{path: "/", rate: 15, status: inV2(http.StatusFound)}}, false},
		"all sessions end":         {append(pages(8, http.StatusFound), later("/login", http.StatusOK)), false},
		"retired documents":        {[]routeLoad{works("/"), works("/a.html"), gone("/b.html"), gone("/c.html"), gone("/d.html"), gone("/e.html")}, false},
		"replaced scripts":         {[]routeLoad{works("/"), gone("/a.js"), gone("/b.js"), gone("/c.js"), gone("/d.js")}, false},
		"a static login page":      {append(pages(8, http.StatusFound), later("/login.html", http.StatusOK)), false},
		"a scanner":                {[]routeLoad{works("/a"), works("/b"), scanner}, false},
		"revalidation":             {pages(3, http.StatusNotModified), false},
	} {
		for _, replicas := range []int{1, 2, 6} {
			v := visitPages(t, replicas, tc.loads)
			got, why := v.deploy(shop("web", "v2", replicas))
			v.serve(60)
			if (got == state.ReleaseFailed) != tc.fails || strings.Contains(why, "no pages are served") != tc.fails || v.routeProblem().Key != "" {
				t.Errorf("%s, %d replicas: the release is %s (%s), the problem %q", name, replicas, got, why, v.routeProblem().Summary)
			}
		}
	}
}

func TestOutageOfTheLoginFailsNoRelease(t *testing.T) {
	v := visitPages(t, 3, pages(3, http.StatusOK))
	for n := range v.byRoute.loads {
		v.byRoute.loads[n].status = inAll(http.StatusUnauthorized)
	}
	if got, why := v.deploy(shop("web", "v2", 3)); got != state.ReleaseHealthy {
		t.Errorf("the release is %s: %s", got, why)
	}
}

func TestQuietSiteWithoutPagesIsAProblem(t *testing.T) {
	loads := pages(3, http.StatusBadRequest)
	v := visitPages(t, 2, loads)
	v.byRoute.loads = nil
	v.deploy(shop("web", "v2", 2))
	v.byRoute.loads = loads
	v.serve(20)
	if p := v.routeProblem(); !strings.Contains(p.Summary, "no pages are served") {
		t.Errorf("the problem is %+v", p)
	}
}

func TestAcceptedErrorsApplyToOneRelease(t *testing.T) {
	v := visitPages(t, 2, append(pages(1, http.StatusNotImplemented), routeLoad{path: "/items", rate: 10}))
	if got, why := v.deploy(shop("web", "v2", 2)); got != state.ReleaseFailed || !strings.Contains(why, "--accept-errors") {
		t.Fatalf("the release is %s: %s", got, why)
	}
	v.serve(120)
	spec := state.Spec{Hash: "2", Services: map[string]state.Service{"web": shop("web", "v2", 2)}}
	v.must(state.SetSpec{Spec: spec, Base: v.Spec.Revision, By: "a test", AcceptErrors: true})
	revision := v.Spec.Revision
	for range 180 {
		v.step()
	}
	if got, why := v.stands(revision); got != state.ReleaseHealthy || v.routeProblem().Key != "" {
		t.Fatalf("with the flag, the release is %s (%s), the problem %q", got, why, v.routeProblem().Summary)
	}
	if v.release(shop("web", "v3", 2)); v.AcceptsErrors() {
		t.Error("the next release accepts errors too")
	}
}
