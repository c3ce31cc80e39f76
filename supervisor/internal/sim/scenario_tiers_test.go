package sim

import (
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// A site whose variable BACKEND names a service passes each request to it, over connections that it keeps until
// their instance exits. The invariants are bad-release-fails and good-release-passes.

// hasBrokenBackend reports whether the oldest running instance of a site's backend fails requests. The caller must
// hold the guard.
func (w *world) hasBrokenBackend(site state.Service) bool {
	backend := variable(site, "BACKEND")
	if backend == "" {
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
	return map[string]scenario{
		"broken backend":                 release(1, "api:2-errors"),
		"broken backend and an election": release(3, "api:2-errors", election),
		"good backend and an election":   release(3, "api:2", election),
	}
}
