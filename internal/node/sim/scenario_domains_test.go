package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// domainKeys returns the edit that makes a site serve the customers' domains.
func domainKeys(service string) composeKeys {
	k := composeKeys{"x-supervisor.tls.ca": workingCA, "x-supervisor.tls.email": "ops@web.test"}
	// While the cluster time is ahead, the modeled orders of the site itself repeat without a backoff.
	k["x-supervisor.tls.orders_per_day"] = "1000"
	k.set(service, "x-ingress.tls", "auto")
	k.set(service, "x-ingress.domains.path", "/internal/domains")
	return k
}

// withDomains ends some scenarios with customer domains. It has its own random numbers, so that the
// rest of a seed's scenario stays the same.
func withDomains(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 23)); !g.chance(0.05) && !forced {
		return sc
	}
	steps := []step{{action: "deploy", edit: domainKeys("web"), settled: true}}
	faults := []string{"kill-leader", "reboot", "partition"}[:min(3, 1+len(sc.hosts))]
	for n := range 3 + g.intn(4) {
		old, fresh, lasts := g.intn(firstCustomers), firstCustomers+n, g.between(time.Second, 20*time.Second)
		next := g.pick(
			[]step{{action: "list-domain", n: g.pick(old, fresh), lasts: lasts}},
			[]step{{action: "unlist-domain", n: old}},
			[]step{{action: "move-domain", n: old}, {action: "renew-domain", n: old}},
			[]step{{action: "spoil-list", n: g.pick(listFails, listIsHTML, listShrinks, listIsTooLong), lasts: lasts}},
			[]step{{action: "spoil-list", n: listShrinks, lasts: 20 * time.Second}, {action: "acknowledge-domains"}},
			[]step{{action: "interrupt-order", service: g.pick(faults...), n: g.pick(old, fresh), lasts: lasts}},
			[]step{{action: "deploy", edit: composeKeys{"services.web.image": g.nextImage("web")}}},
			[]step{{action: "deploy", edit: composeKeys{"services.web.x-ingress.hosts": "[web.test, " + customerName(old) + "]"}}},
			[]step{{action: "rollback"}, {action: "rollback", n: 1}},
			[]step{clockStep(&g)},
		)
		for _, st := range next {
			st.settled, st.after = len(next) == 1 && g.chance(0.4), g.between(0, 12*time.Second)
			steps = append(steps, st)
		}
	}
	sc.steps = slices.Concat(sc.steps, steps)
	return sc
}

// domainCase is a scenario, with what it must reach and what it must not.
type domainCase struct {
	scenario
	want, avoid []string
}

func plainSite() composeKeys {
	k := composeKeys{"services.web.x-ingress.hosts": "[web.test]", "services.web.x-ingress.port": "4000"}
	addService(k, "web", "web:1")
	return k
}

// customersScenario reaches every command of the domains.
func customersScenario() scenario {
	return inTurn(1, plainSite().with(domainKeys("web")),
		step{action: "list-domain", n: 8, lasts: 12 * time.Second}, step{action: "unlist-domain", n: 3},
		step{action: "move-domain", n: 4}, step{action: "renew-domain", n: 4},
		step{action: "spoil-list", n: listShrinks, lasts: 25 * time.Second}, step{action: "acknowledge-domains", after: 15 * time.Second})
}

func domainCases() map[string]domainCase {
	site, key := plainSite().with(domainKeys("web")), deployOf(domainKeys("web"))
	issued := func(n int) string { return "a certificate for " + customerName(n) }
	renewed := func(n int) string { return "a renewal of " + customerName(n) }
	spoil := func(flaw int) step { return step{action: "spoil-list", n: flaw, lasts: 12 * time.Second} }
	interrupt := func(fault string, n int) step {
		return step{action: "interrupt-order", service: fault, n: n, lasts: 15 * time.Second}
	}
	wait := func(d time.Duration) step { return step{action: "wait", after: d} }
	breakCA := deployOf(composeKeys{"x-supervisor.tls.ca": brokenCA})
	// The quotes keep the key, which the side projects of the simulation otherwise lose.
	sideKey := composeKeys{`services.web.x-ingress."tls"`: "auto", "services.web.x-ingress.domains.path": "/internal/domains"}
	const unknown, shrank, failing = "problem domains_unknown", "problem domains_shrank", "problem domains_failing"
	return map[string]domainCase{
		"customers come and go": {
			customersScenario(), []string{issued(8), "the removal of " + customerName(3), shrank, "an acknowledged removal"},
			[]string{issued(7), renewed(4), "a certificate for web.test", unknown, failing},
		},
		"bad lists": {
			inTurn(1, site, spoil(listFails), spoil(listIsHTML), spoil(listShrinks), spoil(listIsTooLong)), []string{unknown, shrank}, nil,
		},
		"release and rollbacks": {
			inTurn(1, plainSite(), key, step{action: "rollback"}, wait(10*time.Second), step{action: "rollback", n: 1},
				deployOf(composeKeys{"services.web.image": "web:2"}), step{action: "list-domain", n: 8, after: time.Millisecond}),
			[]string{"roll_back", issued(8)}, []string{renewed(0)},
		},
		"lost leaders": {
			inTurn(3, site, interrupt("kill-leader", 8), interrupt("partition", 9), interrupt("lose-host", 10)),
			[]string{"order meets kill-leader", "order meets partition", "order meets lose-host", issued(8), issued(9), issued(10)}, nil,
		},
		"interrupted renewal": {inTurn(1, site, interrupt("kill-leader", 0)), []string{"order meets kill-leader", renewed(0)}, nil},
		"sleeping service": {
			inTurn(1, plainSite().with(sleepers()).with(domainKeys("wiki")), wait(2*simIdle),
				deployOf(composeKeys{"services.web.x-ingress.hosts": "[web.test, " + customerName(7) + "]"}),
				step{action: "list-domain", n: 7, lasts: 20 * time.Second}, wait(issuedLifetime/2),
				step{action: "list-domain", n: 8}, step{action: "request", service: "wiki", lasts: 10 * time.Second}),
			[]string{renewed(0), "wiki woken by a request", issued(8)}, []string{issued(7), unknown},
		},
		"side projects": {
			inTurn(1, plainSite(), step{action: "deploy", project: "pr-1", edit: sideKey}, step{action: "deploy", project: "staging"}, key),
			[]string{"the key in pr-1", issued(0)}, []string{"a certificate for web.staging.test"},
		},
		"wrong clocks": {
			inTurn(1, site, step{action: "boot-with-clocks", n: 86400, lasts: 20 * time.Second},
				step{action: "boot-with-clocks", n: -86400, lasts: 20 * time.Second}, step{action: "list-domain", n: 8}),
			[]string{issued(8)}, nil,
		},
		"previous format": {
			inTurn(3, site, step{action: "outdate-host", host: 1, lasts: 30 * time.Second},
				step{action: "list-domain", n: 8, after: 10 * time.Second}),
			[]string{issued(8)}, nil,
		},
		"broken CA is rolled back": {
			inTurn(1, site, breakCA, wait(80*time.Second), step{action: "rollback"}, wait(10*time.Second)), []string{failing}, nil,
		},
		"broken CA and many names": {
			inTurn(1, site, breakCA, step{action: "list-domains", n: 150}, wait(100*time.Second)),
			[]string{failing, "the order limit of domains"}, nil,
		},
	}
}

// TestSimDomains lets customer domains meet each kind of event.
func TestSimDomains(t *testing.T) {
	for name, c := range domainCases() {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			for _, want := range c.want {
				if !o.reached[want] {
					t.Errorf("the run has not reached %q, only %q", want, slices.Sorted(maps.Keys(o.reached)))
				}
			}
			for _, avoid := range c.avoid {
				if o.reached[avoid] {
					t.Errorf("the run has reached %q", avoid)
				}
			}
		})
	}
}
