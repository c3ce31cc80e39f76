package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// maxStopOrderWait limits how long a service waits for its dependents to stop.
const maxStopOrderWait = 10 * time.Minute

// awaitsDependents reports whether a service that was stopped or removed at the given time
// must keep running because its dependents are shutting down too. As in docker compose,
// services stop in reverse dependency order, so a worker can still save its last result.
func (r *round) awaitsDependents(service string, since time.Time) bool {
	until := since.Add(maxStopOrderWait)
	if !r.Now.Before(until) {
		return false
	}
	for i := range r.Cluster.Of(service) {
		if outlastsOwner(r.Cluster, i) {
			r.wake(until)
			return true
		}
	}
	for i := range owned(r.Cluster, r.Cluster.Instances) {
		_, defined := r.Cluster.Spec.Services[i.Service]
		leaving := i.Phase == state.Draining || i.Active() && (!defined || notWanted(r.Cluster, i.Service) != "")
		if h, _ := r.Cluster.Hosts.Get(i.Host); !leaving || h.IsLost() {
			continue
		}
		own, _ := r.Cluster.OwnDefinition(i)
		// A sidecar stops after its owner, even if it depends on the owner.
		if own.SidecarOf() == service {
			continue
		}
		if slices.ContainsFunc(own.DependsOn, func(d state.Dependency) bool { return d.Service == service }) {
			r.wake(until)
			return true
		}
	}
	return false
}
