package sim

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// reserveScenarios returns the directed scenarios in which a release holds old instances in reserve.
func reserveScenarios(on func(int, int, composeKeys, ...step) scenario, web func(...string) composeKeys) map[string]scenario {
	site := web(keyReplicas, "3", keyUpdate+"parallelism", "3", keyUpdate+"monitor", "2m")
	bad := step{action: "deploy", edit: web("image", "web:2-errors")}
	good := step{action: "deploy", background: true, edit: web("image", "web:2")}
	return map[string]scenario{
		"reserves serve after a rollback": on(3, 30, site, bad),
		"reserves serve during a pause":   on(1, 30, web(keyUpdate+"failure_action", "pause").with(site), bad),
		"reserves through an election and a lost host": on(3, 30, site, good,
			step{action: "kill-leader", after: 20 * time.Second, lasts: 5 * time.Second},
			step{action: "lose-host", after: 20 * time.Second, host: 1},
			step{action: "rollback", after: 10 * time.Second}),
	}
}

// checkReserveUsed checks that a rollback starts no instance while one in reserve could serve.
func (w *world) checkReserveUsed(c state.Cluster, cmd state.Place) {
	if !c.Rollout.Back || len(c.Rollout.Restores) > 0 || w.check.plannedOn.Index < c.Rollout.Index {
		return
	}
	for t := range c.Tasks.Values() {
		// An operator's restore ends the reserves, from the start of its load.
		if t.Kind == state.TaskRestore && c.Owns(t.Service) {
			return
		}
	}
	for i := range c.Replicas(cmd.Service) {
		h, _ := c.Hosts.Get(i.Host)
		if i.Reserve && i.Revision == cmd.Revision && c.Spec.Services[i.Service].Eligible(h) && w.boxes[i.ID].answers() {
			w.fail("reserve-is-used", "an instance of %s is started while %s is in reserve", i.Service, i.ID)
		}
	}
}
