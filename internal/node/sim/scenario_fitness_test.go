package sim

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
)

// These scenarios take the leader away from hosts whose site needs a database. The invariant is:
//
//   - health-is-true: exactly the hosts that cannot reach the database fail /health.

// fitnessLag is how long /health may be wrong after a fault, which includes noticing that there is no leader.
const fitnessLag = 15 * time.Second

func fitnessScenarios() map[string]scenario {
	all := map[string]scenario{}
	for name, action := range map[string]string{
		"one host is isolated": "isolate-one", "all hosts are isolated": "isolate-all", "two daemons are down": "end-two-daemons",
	} {
		sc := scenario{rate: 15, hosts: []hostSize{roomyHost(), roomyHost(), roomyHost()}, project: composeKeys{"volumes.dbdata": "{}"}}
		addService(sc.project, "db", "postgres:16")
		sc.project.set("db", "volumes", "[dbdata:/var/lib/postgresql/data]")
		addService(sc.project, "web", "web:1")
		sc.project.set("web", "x-ingress.hosts", "[web.test]")
		sc.project.set("web", "x-ingress.port", "4000")
		sc.project.set("web", "deploy.mode", "global")
		sc.project.set("web", "depends_on.db.condition", "service_started")
		sc.steps = []step{{action: action, settled: true, lasts: 3 * fitnessLag}}
		all["health checks while "+name] = sc
	}
	return all
}

func attachFitness(w *world) hooks {
	// hosts returns the database's host first.
	hosts := func() []*simHost {
		c := w.state()
		home := w.hostNamed(c.HomeOf(serviceIn(c, "db")))
		return append([]*simHost{home}, slices.DeleteFunc(slices.Clone(w.hosts), func(h *simHost) bool { return h == home })...)
	}
	isolate := func(st step, cut ...*simHost) {
		for _, h := range cut {
			w.disturbHost(h, st.lasts, func() { w.cutOff(h, true) }, func() { w.cutOff(h, false) })
		}
	}
	return hooks{
		actions: map[string]func(step){
			"isolate-one": func(st step) {
				isolate(st, hosts()[1])
				w.expectUnfit(hosts()[1])
			},
			"isolate-all": func(st step) {
				isolate(st, hosts()...)
				w.expectUnfit(hosts()[1:]...)
			},
			"end-two-daemons": func(st step) {
				for _, h := range hosts()[:2] {
					w.disturbHost(h, st.lasts, func() { w.harm(); h.end(agenttest.ErrKilled) }, func() { w.harm(); h.start() })
				}
				w.expectUnfit()
			},
		},
	}
}

// expectUnfit checks that only the given hosts fail /health, and that they do so within fitnessLag.
func (w *world) expectUnfit(unfit ...*simHost) {
	for start := time.Now(); time.Since(start) < 2*fitnessLag; time.Sleep(time.Second) {
		for _, h := range w.hosts {
			got, want := h.balance.Config().Unfit, slices.Contains(unfit, h)
			if got != want && (got || time.Since(start) > fitnessLag) {
				w.fail("health-is-true", "%s after the fault, %s fails /health: %t", time.Since(start), h.name, got)
			}
		}
	}
}
