package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file checks what clients get once a release has failed or an operator goes back. Its invariants are:
//
//   - way-back-keeps-responses: no step of a rollback or a pause lowers a site's share of good responses for
//     longer than a swap. A set's swap also includes one start of the site.
//   - way-back-works: a site that fails requests returns to a definition that works, whatever other services do.

const (
	// swapOutage is the time for the last requests, the swap of a database, and two changes of the routes.
	swapOutage = 10 * time.Second
	// wayBack is the time in which a site is back, in addition to its timeouts.
	wayBack = time.Minute
)

// checkWayBack checks the invariants for one service. The caller must hold the guard.
func (w *world) checkWayBack(seen observation, s state.Service) {
	c := seen.Cluster
	goesBack := c.Rollout.Revision != 0 && (c.Rollout.Back || c.Rollout.Paused)
	share, isKnown := w.goodShare(c, s)
	if !goesBack {
		w.bestShare[s.Name] = share
	}
	if !goesBack || !isKnown || !w.canOverlap(c, s) || w.harmed.After(w.of(c).releaseBegan) {
		return
	}
	best := max(w.bestShare[s.Name], share)
	w.bestShare[s.Name] = best
	detail := func() string {
		return fmt.Sprintf("%.0f%% of the responses have been good, after %.0f%%; %s", 100*share, 100*best, w.describe(c, s.Name))
	}
	target := s
	if !c.Rollout.Back {
		target, _ = lastGood(c, s.Name)
	}
	// The earlier code can work only if the schema is still its own, or is about to be restored.
	fitsSchema := !w.isTooOld(target) && (!w.predates(target, renaming) || len(c.Rollout.Restores) > 0)
	if target.Name == "" || flawOf(target) != "" || !fitsSchema {
		return
	}
	outage, awaitsDatabase := swapOutage, false
	if release, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision)); release.WithData && len(c.Spec.Stores()) > 1 {
		// After the swap of a set, the site starts once its database has, which goodShare leaves aside.
		outage, awaitsDatabase = swapOutage+timing(target, "STARTS_IN"), w.downDependency(seen, target) != ""
	}
	if share < best-0.1 && !awaitsDatabase {
		w.watch("way-back-keeps-responses", s.Name, outage, detail)
	}
	if share > 0 && share < 1 && len(c.Rollout.Restores) == 0 && !w.mustStayPaused(c) && w.downDependency(seen, target) == "" {
		w.owe("way-back-works", fmt.Sprint(s.Name, " at ", share), wayBack+timeoutsOf(s), detail)
	}
}

// goodShare returns the share of a site's requests that succeed through the first host that is up, if the
// site's databases and its load are left aside.
func (w *world) goodShare(c state.Cluster, s state.Service) (share float64, isKnown bool) {
	n := slices.IndexFunc(w.hosts, func(h *simHost) bool { return !w.machines[h].away })
	if n < 0 || s.Ingress == nil || wanted(c, s) == 0 || c.MaySleep(s.Name) {
		return 0, false
	}
	var good, all float64
	for _, site := range w.hosts[n].balance.Config().Sites {
		for _, server := range site.Servers {
			b := w.listening[server.Address]
			if site.Service != s.Name || !b.answers() {
				continue
			}
			switch all++; {
			case b.sick, w.predates(b.definition, renaming):
			case flawOf(b.definition) == returnsErrors:
				good += 0.5
			default:
				good++
			}
		}
	}
	return good / max(1, all), true
}

// canOverlap reports whether a site's earlier and later instances may run side by side, and nothing else stops them.
func (w *world) canOverlap(c state.Cluster, s state.Service) bool {
	for key, def := range w.definitions {
		if key[0] == s.Name && (def.Stateful || def.Update.StopFirst || def.Ingress == nil || def.Placement.MaxPerHost > 0 || def.Global) {
			return false
		}
	}
	return !isVacated(c, s.Name) && !w.operated.After(w.of(c).releaseBegan.Add(-time.Minute))
}

// mustStayPaused reports whether the file asks for the pause, or a service with data is the cause.
func (w *world) mustStayPaused(c state.Cluster) bool {
	return c.Rollout.Paused && slices.ContainsFunc(c.Rollout.Services, func(name string) bool {
		s := c.Spec.Services[name]
		return s.Update.OnFailure == state.OnFailurePause || (s.Stateful && flawOf(s) != "")
	})
}

// wayBackScenarios returns the directed scenarios in which another service is in the way of a site's rollback.
func wayBackScenarios() map[string]scenario {
	cached := siteProject().with(dataProject(map[string]string{"cache": "[data:/data]"})).with(composeKeys{
		"services.cache.image": "redis:7.2", "services.web.depends_on.cache.condition": "service_started",
	})
	upgrade := webImage("web:2-errors").with(composeKeys{"services.cache.image": "redis:7.4"})

	working := withBackup(migratedProject(), "db", "{last: 9}")
	addService(working, "worker", "worker:1")
	working = working.with(composeKeys{"services.worker.stop_grace_period": "5m", "services.worker.environment.STOPS_IN": "90s"})
	rename := webImage("web:2").with(composeKeys{"services.worker.image": "worker:2", "services.migrate.image": "migrate:2" + renaming})

	full := inTurn(1, cached.with(composeKeys{"services.cache." + keyMemory: "1024M", "services.web." + keyReplicas: "2"}),
		deployOf(composeKeys{
			"services.web.image": "web:2-errors", "services.web." + keyMemory: "512M",
			"services.cache." + keyMemory: "128M", "services.cache.environment.MAXMEMORY": "64M",
		}),
		step{action: "rollback"})
	full.hosts[0].spareMiB = 512

	return map[string]scenario{
		"broken site with a cache that cannot go back": underLoad(inTurn(1, cached,
			step{action: "deploy", after: time.Minute, edit: upgrade}, step{action: "wait", after: 5 * time.Minute})),
		"rollback with data and a slow worker":  inTurn(1, working, deployOf(rename), step{action: "rollback-with-data"}),
		"rollback that needs the site's memory": full,
		"rollback with data of a stop-first site": underLoad(inTurn(1,
			working.with(composeKeys{"services.web." + keyReplicas: "3", "services.web." + keyUpdate + "order": "stop-first"}),
			deployOf(rename), step{action: "rollback-with-data"})),
		"crash while a change of storage waits": inTurn(1, migratedProject().with(composeKeys{"services.web.volumes": "[/srv/uploads:/data]"}),
			step{action: "deploy", n: 1, edit: composeKeys{"services.migrate.environment.RUNS_FOR": "10m", "services.web.volumes": ""}},
			step{action: "crash", service: "web", after: 30 * time.Second},
			step{action: "wait", after: 9 * time.Minute}),
	}
}
