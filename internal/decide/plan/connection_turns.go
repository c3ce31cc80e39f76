package plan

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// A start-first replacement needs database connections for one more pool. If a database lacks them, the new
// instance would fail a release that docker compose deploys, so the old instance stops first.

// LacksPool returns a database that has no connections for another instance of a service. Pools may be far below
// their peaks, so the open connections count too. Their number is approximate, and one has to be left.
func LacksPool(c state.Cluster, usage []ConnectionUsage, service string) (db ConnectionUsage, lacks bool) {
	for _, db := range usage {
		if overflowsAtPeak(c, db, service) && db.Open+db.PerInstance[service] >= db.Limit {
			return db, true
		}
	}
	return ConnectionUsage{}, false
}

// overflowsAtPeak reports whether another instance of a service exceeds a database's limit if all pools are full.
func overflowsAtPeak(c state.Cluster, db ConnectionUsage, service string) bool {
	own, all := db.PerInstance[service], db.Other
	for name, each := range db.PerInstance {
		for i := range c.Of(name) {
			if i.Active() || i.Phase == state.Parked || i.Phase == state.Draining {
				all += each
			}
		}
	}
	return own > 0 && own+all > db.Limit
}

// poolTurn decides how an update replaces the next instance of a service whose additional pool may not fit. It
// waits while a client of the database starts or stops, because the open connections say little until then.
// Otherwise an old instance stops first.
func (r *round) poolTurn(s state.Service) (wait string, stopFirst bool) {
	if s.Stateful || s.Update.StopFirst || !r.mayReplace(s) || r.Cluster.AwaitsSwap() {
		return "", false
	}
	has := func(service string, match func(state.Instance) bool) bool {
		return slices.ContainsFunc(slices.Collect(r.Cluster.Replicas(service)), func(i state.Instance) bool {
			return !r.Cluster.OnLostHost(i) && match(i)
		})
	}
	replaced := func(i state.Instance) bool { return i.Phase == state.Draining && i.Revision != s.Hash }
	changes := func(i state.Instance) bool {
		return i.Phase == state.Assigned || i.Phase == state.Starting || i.Phase == state.Draining
	}
	outdated := r.count(s).outdated > 0
	if !outdated && !has(s.Name, replaced) {
		return "", false
	}
	for _, db := range r.Connections {
		for name := range db.PerInstance {
			if has(name, changes) && overflowsAtPeak(r.Cluster, db, s.Name) {
				return "waiting for free connections of " + db.Database, false
			}
		}
	}
	_, lacks := LacksPool(r.Cluster, r.Connections, s.Name)
	// The old instances may be the only good ones.
	return "", lacks && outdated && r.doubts[s.Name] == "" && !newKeepsFailing(r.Cluster, s)
}
