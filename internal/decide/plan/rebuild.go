package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// rebuild starts the recoveries of a rebuild, and finishes the rebuild after the last one.
func (r *round) rebuild() {
	if !r.Cluster.Rebuild.Active() || len(r.Cluster.Spec.Services) == 0 {
		return
	}
	endStrandedTasks(r.draft)
	left := r.Cluster.Unrestored()
	if len(left) == 0 {
		r.do(state.FinishRebuild{}, "all data is restored")
		return
	}
	// The main project's later passes do not run during a rebuild, but the side projects' passes do.
	r.reserveForMain()
	// The restored services have no instances yet, but will need their room.
	for _, name := range sortedNames(r.Cluster.Spec.Services) {
		if room, known := r.free[r.Cluster.DataHostOf(name)]; known {
			room.take(name, r.Cluster.Spec.Services[name])
		}
		r.Pending[name] = "waiting for the data of " + strings.Join(left, ", ") + " to be restored"
	}
	for _, name := range left {
		if why := r.restore(r.Cluster.Spec.Services[name]); why != "" {
			r.Pending[name] = why
		}
	}
}

// restore starts the recovery of a service if it is the service's turn. It returns what the
// service waits for, or "" if that is another service.
func (r *round) restore(s state.Service) (why string) {
	c := r.Cluster
	restoring := "its data is being restored from " + c.Rebuild.Location
	busy := func(name string) bool { _, busy := c.Tasks.Get(name); return busy }
	switch {
	case busy(s.Name):
		return restoring
	case !c.Rollout.Active():
		return "its data has not been restored, and the release is paused"
	case len(c.RecoversAfter(s.Name)) > 0, slices.ContainsFunc(c.Spec.StorageGroupOf(s.Name), busy):
		return ""
	}
	host, why := r.chooseHost(s, "")
	if host == "" {
		r.do(state.PauseRollout{Revision: c.Rollout.Revision, Why: fmt.Sprintf("no host can restore %s: %s", s.Name, why)}, "no host")
		return why
	}
	from := state.RestoreOptions{From: c.Rebuild.Location, SignedBy: c.Rebuild.SignedBy, Trust: true}
	if r.do(state.BeginTask{Kind: state.TaskRecover, Service: s.Name, Host: host, By: c.Rebuild.By, RestoreOptions: from}, "rebuild") {
		r.free[host].take(s.Name, s)
	}
	return restoring
}
