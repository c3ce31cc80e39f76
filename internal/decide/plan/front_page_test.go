package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestReleaseFailsIfOnlyTheOldInstancesServeTheFrontPage(t *testing.T) {
	type scene struct {
		*statetest.Scene
		page      FrontPage
		responses []Second
	}
	start := func() *scene {
		s := &scene{Scene: statetest.New()}
		s.Web.Ingress = &lbconfig.Ingress{Port: 80}
		s.Retain(state.Release{Revision: 1, State: state.ReleaseHealthy})
		s.Web.Hash, s.Web2.Revision = "2", "2"
		s.Retain(state.Release{Revision: 2, State: state.ReleaseRolling})
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Began: s.Ago(time.Minute), Services: []string{"web"}}
		s.page = FrontPage{
			Revision: 2, Before: &Visit{Path: "/", Status: 200}, After: &Visit{Path: "/", Status: 500}, Since: s.Ago(10 * time.Second), At: s.Time,
		}
		return s
	}
	check := statetest.Rules(t, start, func(s *scene) string {
		r := newRound(View{
			Now: s.Time, Cluster: s.Build(), FrontPages: map[string]FrontPage{"web": s.page}, Responses: map[string][]Second{"web": s.responses},
		})
		if r.judgeFrontPages() {
			return fmt.Sprint(state.Kind(r.Steps[0].Command), r.Steps[0].Command)
		}
		if r.doubts["web"] != "" || awaitsFrontPage(r.draft) {
			return "held"
		}
		return ""
	})
	status := func(code int) func(*scene) { return func(s *scene) { s.page.After.Status = code } }
	check("the page fails", "web: GET / gets status 500, but got status 200 before the release")
	check("the page is gone", "status 404", status(404))
	check("the page hangs", "gets no response", status(0))
	check("the page loops", "redirects to itself", status(301), func(s *scene) { s.page.After.Loops = true })
	check("the site is stateful", "pause_rollout", func(s *scene) { s.Web.Stateful = true })
	check("the start is cold", "held", func(s *scene) { s.page.Since = s.Ago(9 * time.Second) })
	check("the first response is slow", "held", func(s *scene) { s.page.After, s.page.Pending = nil, true })
	check("the page works", "", status(200))
	check("the page now demands a login", "", status(401))
	check("the page has moved", "", status(302))
	check("there never was a page", "", func(s *scene) { s.page.Before.Status = 404 })
	check("the old instances fail too", "", func(s *scene) { s.page.Before.Status = 500 })
	check("the database is down", "", func(s *scene) { s.Primary.Unhealthy = "refused" })
	check("the evidence is from another release", "", func(s *scene) { s.page.Revision = 1 })
	check("the errors are accepted", "", func(s *scene) { s.Amend(2, func(r *state.Release) { r.AcceptErrors = true }) })
	check("the site has enough visitors", "", func(s *scene) { s.responses = []Second{{At: s.Time, Requests: judgeLeast}} })
}
