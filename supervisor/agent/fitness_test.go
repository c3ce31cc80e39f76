package agent

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/supervisor/internal/statetest"
	"github.com/supervisord/supervisord/supervisor/state"
)

// routedScene has web on a and c, and a site on the database's host a.
func routedScene() *statetest.Scene {
	s := statetest.New()
	s.Web.Ingress, s.Web.DependsOn = &lbconfig.Ingress{Hosts: []string{"web.test"}}, []state.Dependency{{Service: "db"}}
	s.Web1.Address, s.Web2.Address = "10.0.0.3:4000", "10.0.0.1:4000"
	return s
}

func TestHostIsUnfitOnlyIfAnotherIsBetter(t *testing.T) {
	var unreachable []string
	check := statetest.Rules(t, routedScene, func(s *statetest.Scene) string {
		cfg, _ := Sites(s.Build(), nil, "", s.Time)
		return strings.Join(unserved(s.Build(), cfg, "b", unreachable), " ")
	})
	secondSite := func(s *statetest.Scene) {
		s.DB.Ingress, s.Primary.Address = &lbconfig.Ingress{Hosts: []string{"db.test"}}, "10.0.0.1:4001"
	}
	unreachable = []string{"10.0.0.1:4000"}
	check("it reaches one instance", "")
	unreachable = []string{"10.0.0.1:4000", "10.0.0.3:4000"}
	check("it reaches no instance", "web")
	check("it serves another site", "", secondSite)
	check("it serves another site, but is lost", "web", secondSite, func(s *statetest.Scene) { s.B.Lost = s.Time })
	check("the instances' hosts are lost", "", func(s *statetest.Scene) { s.A.Lost, s.C.Lost = s.Time, s.Time })
	check("the site is closed", "", func(s *statetest.Scene) { s.Web.Ingress.Maintenance.On = true })
}

func TestServersThatReachTheirDatabaseComeFirst(t *testing.T) {
	check := statetest.Rules(t, routedScene, func(s *statetest.Scene) (demoted string) {
		cfg, _ := Sites(s.Build(), nil, "", s.Time)
		for _, server := range cfg.Sites[slices.IndexFunc(cfg.Sites, func(s lbconfig.Site) bool { return s.Service == "web" })].Reserve {
			demoted += server.Instance
		}
		return demoted
	})
	broken := func(s *statetest.Scene) { s.C.BrokenLinks = []string{"db"} }
	check("all links work", "")
	check("one link is broken", "web-1", broken)
	check("all links are broken", "", broken, func(s *statetest.Scene) { s.A.BrokenLinks = []string{"db"} })
	check("the database is down", "", broken, func(s *statetest.Scene) { s.Primary.Unhealthy = "no response" })
	check("the site does not use the database", "", broken, func(s *statetest.Scene) { s.Web.DependsOn = nil })
}
