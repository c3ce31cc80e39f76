package sim

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// A site whose variable BACKEND names a service passes each request to it, over connections that it keeps until
// their instance exits. The invariants are bad-release-fails and good-release-passes. An internal service gets its
// calls through the nginx of every host instead, so all invariants of sites apply to it.

// hasBrokenBackend reports whether the oldest running instance of a site's backend fails requests. The caller must
// hold the guard.
func (w *world) hasBrokenBackend(site state.Service) bool {
	backend := variable(site, "BACKEND")
	if s, _ := w.latest.Service(backend); backend == "" || s.IsInternal() {
		return false
	}
	var oldest *box
	for _, b := range w.boxes {
		isCandidate := b.definition.Name == backend && b.answers() && !w.machines[b.host].away
		if isCandidate && (oldest == nil || b.startedAt.Before(oldest.startedAt)) {
			oldest = b
		}
	}
	return oldest == nil || flawOf(oldest.definition) == returnsErrors
}

func internalKeys(service string) composeKeys {
	return composeKeys{"services." + service + ".x-ingress.internal": "true", "services." + service + ".x-ingress.port": "4000"}
}

// withCalls adds an internal service and its mishaps to some scenarios, from a separate random stream.
func withCalls(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 21)); !g.chance(0.15) && !forced {
		return sc
	}
	keys := internalKeys("backend")
	addService(keys, "backend", "backend:1")
	keys.set("backend", keyReplicas, strconv.Itoa(1+g.intn(3)))
	keys.set("web", "x-ingress.internal", g.pick("", "true"))
	if sc.project.has("wiki", "x-ingress") {
		maps.Copy(keys, internalKeys("wiki"))
		keys.set("wiki", "x-ingress.hosts", "")
	}
	sc.project = sc.project.with(keys)
	g.project = sc.project
	for range 1 + g.intn(3) {
		at := g.intn(len(sc.steps))
		st := g.pick(
			step{action: "deploy", edit: composeKeys{"services.backend.image": g.nextImage("backend")}},
			step{action: "deploy", edit: composeKeys{"services.web.x-ingress.internal": g.pick("false", "true")}},
			step{action: "restart", service: state.Qualify(sc.steps[at].project, "backend")},
		)
		st.project, st.settled, st.after = sc.steps[at].project, g.chance(0.5), g.between(0, 40*time.Second)
		sc.steps = slices.Insert(sc.steps, afterAimed(sc.steps, at+1), st)
	}
	return sc
}

func tierScenarios() map[string]scenario {
	project := siteProject()
	addService(project, "api", "api:1")
	project = project.with(composeKeys{
		"services.web.environment.BACKEND": "api", "services.api.expose": "[4000]", "services.api." + keyReplicas: "3",
		"services.api.environment.STOPS_IN": "9s",
	})
	release := func(hosts int, image string, more ...step) scenario {
		deploy := step{action: "deploy", after: 2 * time.Minute, edit: composeKeys{"services.api.image": image}}
		return underLoad(inTurn(hosts, project, append([]step{deploy}, more...)...))
	}
	election := step{action: "kill-leader", after: 3 * time.Second, lasts: 10 * time.Second}
	internal := func(image string, then step) scenario {
		sc := release(3, image, then)
		sc.project = sc.project.with(internalKeys("api"))
		return sc
	}
	lostHost := step{action: "lose-host", after: 3 * time.Second, host: 2}
	addKey := step{action: "deploy", after: 2 * time.Minute, edit: internalKeys("api")}
	return map[string]scenario{
		"broken internal backend and an election": internal("api:2-errors", election),
		"broken internal backend and a lost host": internal("api:2-errors", lostHost),
		"good internal backend and a lost host":   internal("api:2", lostHost),
		"good internal backend and a full disk":   internal("api:2", step{action: "fill-disk", after: time.Second, n: 1, lasts: time.Minute}),
		"sick internal backend":                   internal("api:2", step{action: "fall-sick", settled: true, service: "api", lasts: 4 * time.Minute}),
		"backend becomes internal, and goes back": underLoad(inTurn(3, project, addKey, election, step{action: "rollback", settled: true})),

		"broken backend":                 release(1, "api:2-errors"),
		"broken backend and an election": release(3, "api:2-errors", election),
		"good backend and an election":   release(3, "api:2", election),
	}
}
