package plan

import (
	"slices"

	"github.com/supervisord/supervisord/supervisor/state"
)

// A start-first replacement needs database connections for one more pool. If a database lacks them, the new
// instance would fail a release that docker compose deploys, so the old instance stops first.

// LacksPool returns a database that has no connections for another instance of a service.
func LacksPool(c state.Cluster, usage []ConnectionUsage, service string) (db ConnectionUsage, lacks bool) {
	for _, db := range usage {
		free := db.Limit - db.Other
		for name, each := range db.PerInstance {
			for i := range c.Of(name) {
				if i.Active() || i.Phase == state.Parked || i.Phase == state.Draining {
					free -= each
				}
			}
		}
		if own := db.PerInstance[service]; own > 0 && own > free {
			return db, true
		}
	}
	return ConnectionUsage{}, false
}

// poolTurn decides how an update replaces the next instance of a service whose additional pool does not fit. It
// waits while another client of the database starts or stops, because connections then become free. Otherwise
// an old instance stops first.
func (r *round) poolTurn(s state.Service) (wait string, stopFirst bool) {
	if s.Stateful || s.Update.StopFirst || !r.mayReplace(s) || r.Cluster.AwaitsSwap() || r.count(s).outdated == 0 {
		return "", false
	}
	db, lacks := LacksPool(r.Cluster, r.Connections, s.Name)
	if !lacks {
		return "", false
	}
	changes := func(i state.Instance) bool {
		return !r.Cluster.OnLostHost(i) && (i.Phase == state.Assigned || i.Phase == state.Starting || i.Phase == state.Draining)
	}
	for name := range db.PerInstance {
		if slices.ContainsFunc(slices.Collect(r.Cluster.Replicas(name)), changes) {
			return "waiting for free connections of " + db.Database, false
		}
	}
	// The old instances may be the only good ones.
	return "", r.doubts[s.Name] == "" && !newKeepsFailing(r.Cluster, s)
}
