package state_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func withDomains() state.Command {
	s := secured()
	s.Services["shop"].Ingress.Domains = &lbconfig.Domains{Path: "/internal/domains", SkipCheck: true}
	return state.SetSpec{Spec: s, Host: "a"}
}

func commitDomains(commit func(...state.Command), _ *state.Cluster) {
	begin := func(name string) state.Command {
		return state.OrderDomain{Begin: &state.BeginCertOrder{Name: name, Host: "a"}}
	}
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), withDomains())
	commit(state.ListDomains{Add: []string{"a.test", "b.test", "c.test", "d.test"}})
	commit(begin("a.test"), begin("b.test"), state.CheckDomains{Astray: map[string]string{"c.test": "no record"}})
	commit(state.OrderDomain{Keep: new(kept("a.test", "1", epoch.Add(90*24*time.Hour)))},
		state.OrderDomain{Fail: &state.FailCertOrder{Name: "b.test", Host: "a", Error: "refused", Unreachable: true}})
	commit(state.OrderDomain{Plan: &state.PlanRenewal{Name: "a.test", Fingerprint: "1", RenewAt: epoch.Add(time.Hour)}},
		state.OrderDomain{Demand: &state.DemandCertificate{Name: "b.test"}})
	commit(state.ListDomains{
		Remove: []string{"a.test"}, Forget: []string{"d.test"}, Held: 3, Error: "status 500",
		Skipped: []state.SkippedDomain{{Name: "*.test", Reason: "wildcard"}}, SkippedCount: 1,
	}, state.AcknowledgeDomains{})
}

func TestPreviewCannotTakeACustomersDomain(t *testing.T) {
	l := newPoolLog(t)
	l.accept(state.ListDomains{Add: []string{"shop.customer.test"}})
	l.accept(state.OrderDomain{Keep: new(kept("shop.customer.test", "1", epoch.Add(time.Hour)))})
	on := func(project, host string) state.Spec {
		return sideSpec(project, "1", func(s *state.Service) { s.Ingress.Hosts = []string{host} })
	}
	l.reject(deploySide(l.Cluster, on("pr-1", "Shop.customer.test"), time.Hour), "a customer's domain")
	l.reject(deploySide(l.Cluster, on("pr-1", "*.customer.test"), time.Hour), "a customer's domain")
	l.accept(deploySide(l.Cluster, on("pr-1", "customer.test"), time.Hour))
	// A customer cannot keep a permanent project from a name.
	l.accept(deploySide(l.Cluster, on("staging", "shop.customer.test"), 0))
}

func TestDomainsExcludeTheCatchAllOfASideProject(t *testing.T) {
	const why = "hostname _, which x-ingress.domains also uses"
	domains := &lbconfig.Domains{Path: "/domains"}
	site := func(hash string, d *lbconfig.Domains) state.Spec {
		s := spec(hash)
		s.Services["web"].Ingress.Hosts, s.Services["web"].Ingress.Domains = []string{"shop.test"}, d
		return s
	}
	start := func(s state.Spec) poolLog {
		l := poolLog{&log{Cluster: state.New(), now: epoch}, t}
		l.accept(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), l.revise(s))
		return l
	}
	catchAll := sideSpec("one", "1", func(s *state.Service) { s.Ingress.Hosts = []string{"_"} })
	l := start(site("1", domains))
	l.reject(deploySide(l.Cluster, catchAll, 0), why)

	l = start(site("1", nil))
	l.accept(deploySide(l.Cluster, catchAll, 0))
	l.reject(l.revise(site("2", domains)), why)
	// In a side project, the key only hides the path.
	l.accept(deploySide(l.Cluster, sideSpec("two", "1", func(s *state.Service) { s.Ingress.Domains = domains }), 0))
}
