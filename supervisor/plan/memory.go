package plan

import (
	"cmp"

	"github.com/supervisord/supervisord/supervisor/state"
)

// freeMemory finds memory for an instance that fits on no host, and reports whether the next instance
// may follow. noHost is the reason that no host fits. The ways to free memory are, least harmful first:
//
//	Way                                     File           Where it is tried
//	Evict previews                          eviction.go    In place, because choose counts their memory as free
//	Remove parked instances                 parking.go     Here
//	Stop the instances that are outdated    room.go        Here
//	Add a machine, or move workloads to it  pool.go        In sizePool, for the services in blocked
//	Stop instances of other side projects   displace.go    Here, unless the host pool is expected to help
//
// Afterward, reserveForMain keeps side projects out of the memory that the main project is waiting for.
func (r *round) freeMemory(s state.Service, noHost string) (next bool) {
	unit := r.withSidecars(s)
	if host := r.evictParked(unit); host != "" {
		r.Pending[s.Name] = "parked instances on " + host + " are being removed to free memory"
		return false
	}
	why := noHost
	if s.Hash == r.Cluster.Spec.Services[s.Name].Hash {
		why = cmp.Or(r.makeRoom(unit), noHost)
	}
	if !r.makingRoom[s.Name] {
		if !r.surgeCanWait(s) && r.displace(unit) {
			return !s.Global
		}
		r.blocked[s.Name] = unit
	}
	r.Pending[s.Name] = why
	return false
}
