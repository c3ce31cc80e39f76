package sim

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Some scenarios cut only the link between the leader and one other host. The invariant is:
//
//   - live-host-serves: if a host can reach a ready instance of "web", its clients get a ready instance.
const (
	// routeLag is how long a host's routes may be out of date, which includes noticing that it has no leader.
	routeLag = 4 * time.Second
	// cutTime covers a deploy, a scale-in and a reboot.
	cutTime = 3 * time.Minute
)

// The values of step.n for "cut-link".
const (
	bothWays = iota
	fromLeader
	toLeader
)

// halfConnected returns the steps that cut a link, and then deploy, scale in and reboot.
func halfConnected(direction int, image string) []step {
	return []step{
		{action: "cut-link", settled: true, n: direction, lasts: cutTime},
		{action: "deploy", after: 5 * time.Second, edit: composeKeys{"services.web.image": image}},
		{action: "deploy", after: 40 * time.Second, edit: composeKeys{"services.web." + keyReplicas: "2"}},
		{action: "reboot-cut-host", after: 30 * time.Second, lasts: 5 * time.Second},
	}
}

func linkScenarios() map[string]scenario {
	all := map[string]scenario{}
	for name, direction := range map[string]int{"both ways": bothWays, "from the leader": fromLeader, "to the leader": toLeader} {
		for size, replicas := range map[string]string{"two": "2", "four": "4"} {
			sc := scenario{rate: 15, hosts: []hostSize{roomyHost(), roomyHost(), roomyHost()}, project: composeKeys{}}
			addService(sc.project, "web", "web:1")
			sc.project.set("web", "x-ingress.hosts", "[web.test]")
			sc.project.set("web", "x-ingress.port", "4000")
			sc.project.set("web", keyReplicas, replicas)
			sc.steps = halfConnected(direction, "web:2")
			all[size+" instances and a link that is cut "+name] = sc
		}
	}
	// The lost host may reach only one instance, and overloads it.
	for _, empty := range []string{"a", "c"} {
		sc := scenario{rate: 130, hosts: []hostSize{roomyHost(), roomyHost(), roomyHost()}, project: siteProject()}
		sc.hosts[2].spareMiB *= 4
		sc.project.set("web", keyReplicas, "3")
		sc.project.set("web", "deploy.placement.constraints", "[node.hostname!="+empty+"]")
		sc.steps = []step{{action: "cut-link", settled: true, n: toLeader, lasts: 8 * time.Minute}, {action: "wait", after: 10 * time.Minute}}
		all["a busy site without an instance on "+empty+" and a link that is cut"] = sc
	}
	return all
}

// withCutLink ends some scenarios of several hosts with those steps, from a separate random stream.
func withCutLink(sc scenario, g generator, forced bool) scenario {
	losesHost := func(st step) bool { return st.action == "lose-host" || st.action == "remove-host" }
	g.random = rand.New(rand.NewPCG(sc.seed, 23))
	if (g.chance(0.2) || forced) && len(sc.hosts) >= 3 && !slices.ContainsFunc(sc.steps, losesHost) {
		sc.steps = append(sc.steps, halfConnected(g.intn(3), g.nextImage("web"))...)
	}
	return sc
}

// linkModel is the cut link. The world's guard protects it.
type linkModel struct {
	*world
	// cut is the host that has lost its link, or nil.
	cut *simHost
	// failing is since when each host has failed its clients.
	failing map[*simHost]time.Time
}

func attachLinks(w *world) hooks {
	m := &linkModel{world: w, failing: map[*simHost]time.Time{}}
	return hooks{tick: m.checkClients, actions: map[string]func(step){
		"cut-link": m.cutLink,
		"reboot-cut-host": func(st step) {
			var h *simHost
			w.locked(func() { h = m.cut })
			w.powerCut(h, st.lasts)
		},
	}}
}

// cutLink cuts the link of the follower that has the fewest instances.
func (m *linkModel) cutLink(st step) {
	leader, c := m.leader(), m.state()
	// A shrunk scenario may have only one host.
	if leader == nil || len(m.hosts) == 1 || m.anyHostDisturbed() {
		return
	}
	followers := slices.DeleteFunc(slices.Clone(m.hosts), func(h *simHost) bool { return h == leader })
	h := slices.MinFunc(followers, func(a, b *simHost) int { return len(c.OnHost(a.name)) - len(c.OnHost(b.name)) })
	set := func(cut *simHost) {
		m.harm()
		m.locked(func() { m.cut, m.linkChanged = cut, time.Now() })
		m.net.setLasting(leader, h, cut != nil && st.n != toLeader)
		m.net.setLasting(h, leader, cut != nil && st.n != fromLeader)
	}
	m.disturb(st.lasts, func() { set(h) }, func() { set(nil) })
}

func (m *linkModel) checkClients(c state.Cluster) {
	for _, h := range m.hosts {
		site := slices.IndexFunc(h.balance.Config().Sites, func(s lbconfig.Site) bool { return s.Service == "web" })
		var servers []lbconfig.Server
		if site >= 0 {
			servers = h.balance.Config().Sites[site].Servers
		}
		m.locked(func() {
			if why := m.failsClients(c, h, servers); why == "" {
				delete(m.failing, h)
			} else if since, known := m.failing[h]; !known {
				m.failing[h] = time.Now()
			} else if time.Since(since) > routeLag {
				m.fail("live-host-serves", "for %s, the clients of %s have got %s", time.Since(since), h.name, why)
			}
		})
	}
}

// failsClients describes what the clients of a host get, if they could get a ready instance and do not.
func (m *linkModel) failsClients(c state.Cluster, h *simHost, servers []lbconfig.Server) string {
	if m.cut == nil || m.machines[h].away || h.faults.nginxBroken.Load() {
		return ""
	}
	ready := map[string]bool{}
	for i := range c.Of("web") {
		b := m.boxes[i.ID]
		reaches := b != nil && !m.net.broken(h, b.host) && !m.net.broken(b.host, h)
		if i.Phase == state.Ready && reaches && b.answers() {
			ready[i.Address] = true
		}
	}
	if len(ready) == 0 || slices.ContainsFunc(servers, func(s lbconfig.Server) bool { return ready[s.Address] }) {
		return ""
	}
	if len(servers) > 0 && m.listening[servers[0].Address].answers() {
		return "an instance that is no longer ready"
	}
	return "errors"
}
