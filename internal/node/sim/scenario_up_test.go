package sim

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"time"
)

// attachDeploys adds up and down, and checks each deploy's dry run and exit code.
func attachDeploys(w *world) hooks {
	return hooks{
		parts: w.addVisitor, commit: w.noteDeployCommit, tick: w.followDeploy, unsettled: w.awaitsExit,
		actions: map[string]func(step){
			"up": func(st step) { w.deployIn(context.Background(), st, 0) },
			"down": func(step) {
				for _, name := range slices.Sorted(maps.Keys(w.state().Spec.Services)) {
					if !isStopped(w.state(), name) {
						w.command(stopOfDown(name))
					}
				}
			},
		},
	}
}

// withUp ends some scenarios with an up, after a stop, a down or neither.
func withUp(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 24)); !g.chance(0.15) && !forced {
		return sc
	}
	if g.chance(0.4) {
		sc.steps = append(sc.steps, step{action: "stop", service: g.some(), settled: true})
	}
	if g.chance(0.4) {
		sc.steps = append(sc.steps, step{action: "down", settled: true})
	}
	edit := composeKeys{}
	if name := g.some(); g.chance(0.7) {
		edit.set(name, "environment.MODE", "up")
	} else if g.some("web") != "" && g.chance(0.5) {
		edit.set("web", "image", "web:99-"+string(servesNoPages))
	}
	sc.steps = append(sc.steps, step{action: "up", edit: edit, settled: true, after: unnoticedFor + time.Second})
	return sc
}

func upScenarios() map[string]scenario {
	withWorker := siteProject()
	addService(withWorker, "worker", "worker:1")
	up := func(edit composeKeys) step { return step{action: "up", edit: edit} }
	withDatabase := migratedProject().with(composeKeys{"services.web.depends_on.db.condition": "service_started"})
	withFiles := migratedProject().with(composeKeys{"services.web.x-ingress": "{hosts: [web.test], port: 4000, files: " + imageAssets + "}"})
	return map[string]scenario{
		"up after a stop":            inTurn(1, withWorker, step{action: "stop", service: "worker"}, up(nil)),
		"up after a stop and a down": inTurn(1, withWorker, step{action: "stop", service: "worker"}, step{action: "down"}, up(webImage("web:2"))),
		"up of a site whose database is stopped": inTurn(1, withDatabase, step{action: "stop", service: "db"},
			step{action: "deploy"}, step{action: "deploy", after: time.Minute}),
		"up of new files and a migration after a down": inTurn(1, withFiles, step{action: "down"}, up(webImage("web:2"))),
		"up that restarts the database":                inTurn(1, withDatabase, up(composeKeys{"services.db.environment.STARTS_IN": "5s"})),
		"site without visitors that fails":             inTurn(3, siteProject(), up(webImage("web:2-"+string(servesNoPages)))),
		"up of a new site that fails": inTurn(1, siteProject(), up(composeKeys{
			"services.api.image": "api:1-" + string(servesNoPages), "services.api.x-ingress": "{hosts: [api.test], port: 4000}",
		})),
	}
}
