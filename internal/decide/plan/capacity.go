package plan

import (
	"math"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// recordCapacity replicates a service's capacity estimate, unless it has only drifted slightly.
func (r *round) recordCapacity(scale state.Scale) {
	const tolerance = 0.1
	learned, ok := r.Capacities[scale.Service]
	stored := scale.Capacity
	if math.Abs(learned.Estimate.Cores-stored.Estimate.Cores) <= tolerance*stored.Estimate.Cores {
		stored.Estimate.Cores = learned.Estimate.Cores
	}
	if math.Abs(learned.Estimate.Requests-stored.Estimate.Requests) <= tolerance*stored.Estimate.Requests {
		stored.Estimate.Requests = learned.Estimate.Requests
	}
	if ok && learned != stored {
		r.do(state.RecordCapacity{Service: scale.Service, Capacity: learned}, "capacity estimate changed")
	}
}

// ConnectionUsage describes who holds the connections of a database server.
type ConnectionUsage struct {
	Database string
	// Limit is the number of connections available to applications. Other is the number
	// that no service accounts for.
	Limit, Other int
	// Open is the number of connections that are in use now.
	Open int
	// PerInstance maps service name to the connections of one instance at their recent peak.
	PerInstance map[string]int
	// MayReach maps the name of each service whose pools are still growing to the size that a scale-out must allow for.
	MayReach map[string]int
	// Exhausted is set if the server rejects new connections.
	Exhausted bool
}

// spareConnections is the number of connections kept free for backups, migrations and operators.
const spareConnections = 5

// connectionBound returns the lowest count that a database of the service has connections for.
// It uses the desired counts, so services that scale out in the same round share what is free.
func (r *round) connectionBound(service string) (bound autoscale.ConnectionBound) {
	for _, db := range r.Connections {
		own := db.PerInstance[service]
		if own == 0 {
			continue
		}
		free := db.Limit - db.Other - spareConnections
		for name, each := range db.PerInstance {
			free -= each * r.connected(name, name == service)
		}
		// If other clients hold most connections, fewer instances would not help.
		isExhausted := db.Exhausted && 2*db.Other < db.Limit
		if s, _ := r.Cluster.Service(service); isExhausted {
			// No instance is removed only to make room for a later rollout, or for more than one spare connection.
			free += own*r.surge(s, desiredOf(r.Cluster, service)+1) + spareConnections - 1
		} else {
			own = max(own, db.MayReach[service])
		}
		if fit := max(0, free/own); bound.Database == "" || fit < bound.Instances {
			bound = autoscale.ConnectionBound{Database: db.Database, Limit: db.Limit, PerInstance: own, Instances: fit, Exhausted: isExhausted}
		}
	}
	return bound
}

func desiredOf(c state.Cluster, service string) int {
	scale, _ := c.Scales.Get(service)
	return scale.Desired
}

// connected returns the number of a service's instances that need connections. For the service that is
// scaling, it omits the desired count and the parked instances that a scale-out resumes.
func (r *round) connected(name string, scaling bool) (count int) {
	s, defined := r.Cluster.Service(name)
	replicated := defined && s.Job == nil
	for i := range r.Cluster.Of(name) {
		// The desired count does not include these instances.
		additional := !replicated || i.Role == state.RoleCanary || i.Role == state.RoleJob
		if i.AfterJobs || (i.Active() && additional) {
			count++
		}
	}
	if !replicated {
		return count
	}
	// A rollout adds instances, and parked instances stay connected.
	scale, _ := r.Cluster.Scales.Get(name)
	if scaling {
		return count + r.surge(s, scale.Desired+1) + s.Parks().Spares
	}
	return count + r.surge(s, scale.Desired) + scale.Desired + max(s.Parks().Spares, parkedOf(r.Cluster, s))
}
