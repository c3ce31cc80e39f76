package agent

import (
	"cmp"
	"fmt"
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

// minorityScene has web on every host, and its database without a standby on a.
func minorityScene() *statetest.Scene {
	s := routedScene()
	s.NoStandby()
	addInstance(s, "web", 3, "b")
	return s
}

func addInstance(s *statetest.Scene, service string, slot int, host string) {
	i := s.Ready(service, slot, host)
	h, _ := s.Build().Hosts.Get(host)
	i.Address = fmt.Sprintf("%s:%d", h.Address, 5000+s.Instances.Len())
	s.Instances = s.Instances.Put(i.ID, i)
}

// addService returns a change that adds a service with one instance. Web depends on it unless it is a public site.
func addService(service state.Service, host string) func(*statetest.Scene) {
	return func(s *statetest.Scene) {
		s.Spec.Services[service.Name] = service
		addInstance(s, service.Name, 1, host)
		if service.Stateful {
			s.Homes = s.Homes.Put(service.Name, state.Home{Service: service.Name, Host: host})
		}
		if !service.IsPublic() {
			s.Web.DependsOn = append(s.Web.DependsOn, state.Dependency{Service: service.Name})
		}
	}
}

// checkMinority returns a check of what each host misses if it reaches only the hosts of its group. "-" is nothing.
func checkMinority(t *testing.T, groups ...string) func(when, want string, changes ...func(*statetest.Scene)) {
	return statetest.Rules(t, minorityScene, func(s *statetest.Scene) (verdicts string) {
		c := s.Build()
		cfg, _ := Sites(c, nil, "", s.Time)
		for _, group := range groups {
			for host := range strings.SplitSeq(group, "") {
				var unreachable []string
				for other, addresses := range withGateways(routedElsewhere(c, host), c, host) {
					if !strings.Contains(group, other) {
						unreachable = append(unreachable, addresses...)
					}
				}
				verdicts += host + ":" + cmp.Or(strings.Join(missedInMinority(c, cfg, host, unreachable), ","), "-") + " "
			}
		}
		return verdicts
	})
}

func TestIsolatedHostIsUnfitWithoutWhatItsSitesNeed(t *testing.T) {
	check := checkMinority(t, "a", "b", "c")
	noDatabase := func(s *statetest.Scene) { s.Web.DependsOn = nil }
	api := state.Service{Name: "api", Ingress: &lbconfig.Ingress{Internal: &lbconfig.Internal{}}}
	site := func(name string) state.Service {
		return state.Service{Name: name, Ingress: &lbconfig.Ingress{Hosts: []string{name + ".test"}}}
	}
	check("one host has the database", "a:- b:db c:db ")
	check("the site needs no database", "a:- b:- c:- ", noDatabase)
	check("the database is down", "a:- b:- c:- ", func(s *statetest.Scene) { s.Primary.Unhealthy = "no response" })
	check("the site is closed", "a:- b:- c:- ", func(s *statetest.Scene) { s.Web.Ingress.Maintenance.On = true })
	check("the database's host is lost", "a:- b:- c:- ", func(s *statetest.Scene) { s.A.Lost = s.Time })
	check("one host has a worker", "a:- b:- c:- ", noDatabase, addService(state.Service{Name: "worker"}, "b"))
	check("one host has an internal service", "a:api b:- c:api ", noDatabase, addService(api, "b"))
	check("the site uses the database through another service", "a:- b:db c:db ", noDatabase,
		addService(state.Service{Name: "backend", DependsOn: []state.Dependency{{Service: "db"}}}, "a"))
	check("two hosts have data", "a:- b:- c:cache,db ",
		addService(state.Service{Name: "cache", Stateful: true, Database: &state.Database{Engine: "redis"}}, "b"))
	check("each host has another site", "a:- b:- c:- ", noDatabase,
		addService(site("x"), "a"), addService(site("y"), "b"), addService(site("z"), "c"))
	check("one host serves more sites", "a:x b:- c:x ", noDatabase, addService(site("x"), "b"))
	check("a standby takes over", "a:db b:db c:db ", func(s *statetest.Scene) { s.Pair = statetest.New().Pair })
}

func TestHostsThatReachAMajorityStayFit(t *testing.T) {
	checkMinority(t, "a", "bc")("the database's host is gone, and an election is due", "a:- b:- c:- ")
	checkMinority(t, "abc")("only the daemons are down", "a:- b:- c:- ")
	checkMinority(t, "ad", "bce")("two of five hosts have the database", "a:- d:- b:- c:- e:- ", fiveHosts)
	checkMinority(t, "ade", "bc")("two of five hosts lack the database", "a:- d:- e:- b:db c:db ", fiveHosts)
}

func fiveHosts(s *statetest.Scene) {
	for name, address := range map[string]string{"d": "10.0.0.4", "e": "10.0.0.5"} {
		s.Hosts = s.Hosts.Put(name, state.Host{Name: name, Address: address, Peer: address + ":7946"})
	}
}
