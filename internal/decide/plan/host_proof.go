package plan

import "github.com/supervisord/supervisord/internal/state"

// proveHost moves an instance to a host that would stay empty after its maintenance. The old instance
// serves until the new instance has proven the host, unless the service stops first.
func (r *round) proveHost(s state.Service, want int) {
	if ProofCandidate(r.Cluster) != s.Name || r.count(s).outdated > 0 {
		return
	}
	host := r.Cluster.Maintenance.Host()
	why := "host " + host + " must run an instance after its maintenance"
	n := r.count(s)
	complete := n.active == want && n.ready == want
	mayMove := ProofNeedsInstance(r.Cluster, r.Now) && r.mayTry(s, host)
	// A stop-first service gets its turn when the instance that has made way is gone.
	hasTurn := complete
	if s.Update.StopFirst {
		hasTurn = n.active < want && r.leaving(s) == 0
	}
	if mayMove && hasTurn {
		r.placeOn(s, host, why)
	}
	arrived := false
	elsewhere := map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Host == host {
			arrived = arrived || i.Active()
		} else if i.Phase == state.Ready {
			elsewhere[i.Host]++
		}
	}
	isSurplus := arrived && r.count(s).active == want+1
	makesWay := s.Update.StopFirst && mayMove && complete
	if len(elsewhere) > 0 && (isSurplus || makesWay) {
		old := nextToMove(r.draft, s, elsewhere)
		r.moving[old.ID] = why
		r.rebalancing[old.ID] = why
	}
}

// mayTry reports whether a service may start an instance on a host now.
func (r *round) mayTry(s state.Service, host string) bool {
	failedRecently := avoided(r.Cluster, s.Name, r.Now) == host || r.backoff(s) != ""
	return !failedRecently && r.free[host].lacks(r.withSidecars(s), "") == ""
}

// awaitsProof reports whether a service retains its one surplus instance, because the replacement is on
// a host that has yet to prove itself.
func (r *round) awaitsProof(s state.Service, want int) bool {
	if ProofCandidate(r.Cluster) != s.Name || r.Cluster.Updating(s.Name) {
		return false
	}
	arrived := r.free.instances(r.Cluster.Maintenance.Host(), s.Name) > 0
	return arrived && r.count(s).active == want+1 && MissingProof(r.Cluster, r.Now) != ""
}
