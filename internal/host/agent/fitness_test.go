package agent

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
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

func TestCanaryKeepsItsShareBesideCutOffServers(t *testing.T) {
	s := routedScene()
	s.C.BrokenLinks = []string{"db"}
	canary := s.Web2
	canary.ID, canary.Name, canary.Address, canary.Role = "web-9.1", "web-9", "10.0.0.1:4009", state.RoleCanary
	c := s.Build()
	c.Instances, c.Canary.Share = c.Instances.Put(canary.ID, canary), 0.05
	web, _ := c.Service("web")
	servers, _, _ := serversOf(c, web, s.Time)
	if len(servers) != 2 || servers[0].Weight != 19*servers[1].Weight {
		t.Errorf("servers %+v, want a canary with 5%%", servers)
	}
}

func TestNewLeaderGetsItsGracePeriodBeforeAHostIsUnfit(t *testing.T) {
	for leader, want := range map[string]bool{"old": true, "": true, "new": false} {
		synctest.Test(t, func(t *testing.T) {
			var f fitness
			f.update([]string{"web"}, "old", time.Minute)
			time.Sleep(time.Minute)
			if unfit, _ := f.update([]string{"web"}, leader, time.Minute); unfit != want {
				t.Errorf("with leader %q: unfit is %t", leader, unfit)
			}
		})
	}
}
