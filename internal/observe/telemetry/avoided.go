package telemetry

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// avoided merges the hosts' evidence against the instances that they avoid. It returns nil if there is
// none while a new leader still lacks a host's report.
func (k *Collector) avoided(c state.Cluster) map[string]state.Avoidance {
	k.mu.Lock()
	defer k.mu.Unlock()
	all := map[string]state.Avoidance{}
	for _, host := range slices.Sorted(maps.Keys(k.facts)) {
		if k.now().Sub(k.contact[host]) > clientsStale {
			continue
		}
		for id, a := range k.facts[host].Avoided {
			longest, known := all[id]
			hurt := longest.Hurt + a.Hurt
			if !known || a.Lasted > longest.Lasted {
				longest = a
			}
			longest.Hurt = hurt
			all[id] = longest
		}
	}
	unheard := func(host string) bool { _, heard := k.facts[host]; return !heard }
	if len(all) == 0 && slices.ContainsFunc(serving(c), unheard) {
		return nil
	}
	return all
}
