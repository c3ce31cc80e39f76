package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// A rollback with data first loads its copies while the active revision keeps running, so that a full
// disk or a bad backup changes nothing. rollback_restore.go continues once the revision has changed.

// loadPatience is how long a load waits for its database, or for a host that is lost.
const loadPatience = 10 * time.Minute

// Loads returns the restores whose copies are loaded before the revision changes.
func (p Rollback) Loads(c state.Cluster) (loads []state.Restore) {
	if c.CanPropose(state.PrepareRollback{}) != nil {
		return nil
	}
	var replaced []state.Mount
	for _, b := range p.Backups {
		// The swap of an earlier restore would take this copy away.
		isReplaced := func(m state.Mount) bool { return slices.ContainsFunc(replaced, m.Overlaps) }
		if canLoadAhead(c, p.Target.Spec, b) && !slices.ContainsFunc(restoredStorage(c.Spec, b.Service), isReplaced) {
			loads = append(loads, state.Restore{Service: b.Service, Backup: b.ID})
		}
		replaced = append(replaced, p.Target.Spec.BackedUpStorage(b.Service)...)
	}
	return loads
}

// Start returns the command that starts the rollback.
func (p Rollback) Start(c state.Cluster) state.Command {
	if loads := p.Loads(c); len(loads) > 0 {
		return state.PrepareRollback{Command: p.Command, Loads: loads}
	}
	return p.Command
}

// restoredStorage returns the storage that a restore of a service writes to.
func restoredStorage(spec state.Spec, service string) []state.Mount {
	if spec.BackupOf(service).SwapsStorage() {
		return spec.BackedUpStorage(service)
	}
	return spec.DatabaseStorage(service)
}

// canLoadAhead reports whether a copy that is loaded under the active revision serves the target.
func canLoadAhead(c state.Cluster, target state.Spec, b state.BackupRecord) bool {
	active, earlier := c.Spec.BackupOf(b.Service), target.BackupOf(b.Service)
	if active == nil || earlier == nil || active.Engine != earlier.Engine {
		return false
	}
	activeServer, _ := c.Spec.ExternalDatabase(b.Service)
	earlierServer, _ := target.ExternalDatabase(b.Service)
	sameStorage := slices.Equal(restoredStorage(c.Spec, b.Service), restoredStorage(c.WithStorage(target), b.Service))
	if activeServer.Address != earlierServer.Address || !sameStorage {
		return false
	}
	// If the database is down, the rollback may be its repair.
	changes := func(name string) bool { return c.Spec.Services[name].Hash != target.Services[name].Hash }
	mayRepair := slices.ContainsFunc(append(dependencies(c.Spec, b.Service), b.Service), changes)
	_, _, err := TaskHost(c, TaskOrder{Kind: state.TaskRestore, Backup: b.ID})
	return err == nil || !mayRepair
}

// prepareRollback loads the copies of a rollback with data, and changes the revision once all are ready.
func prepareRollback(d *draft) {
	if undo, abandoned := d.Cluster.AbandonedRollback(); abandoned {
		if !d.do(undo, "its restore has failed") {
			d.do(state.PauseRollout{Revision: undo.Revision, Why: undo.Why}, "its restore has failed")
		}
		return
	}
	p, loading := d.Cluster.LoadingRollback()
	if !loading {
		return
	}
	ready := true
	for _, load := range p.Loads {
		if why := loadCopy(d, p, load); why != "" {
			d.pend(load.Service, fmt.Sprintf("the rollback to revision %d is waiting: %s", p.Command.To, why))
			ready = false
		}
	}
	if !ready {
		return
	}
	if err := d.try(p.Command, "its copies are ready"); err != nil {
		d.do(state.CancelRollback{ID: p.ID, Why: err.Error()}, "the rollback has become impossible")
	}
}

// loadCopy starts a load unless it has started. It returns "" if the copy could be swapped in now, and
// otherwise what the rollback is waiting for.
func loadCopy(d *draft, p state.PreparedRollback, load state.Restore) string {
	task, _ := d.Cluster.Tasks.Get(load.Service)
	started := task.ForRollback && task.Backup == load.Backup && !task.Committed
	if started && task.Loaded.IsZero() {
		return load.Backup + " is being loaded alongside the live data"
	}
	_, host, err := TaskHost(d.Cluster, TaskOrder{Kind: state.TaskRestore, Backup: load.Backup})
	switch {
	case err != nil:
		if d.elapsed(later(p.Began, task.Loaded), loadPatience) {
			d.do(state.CancelRollback{ID: p.ID, Why: err.Error()}, "a copy cannot be loaded")
		}
		return err.Error()
	case started:
		return delaysSwap(d.Cluster, p, task)
	}
	cmd := state.BeginTask{Kind: state.TaskRestore, Service: load.Service, Host: host, Backup: load.Backup, By: p.Command.By, ForRollback: true}
	if why := makeWayForRestore(d, cmd); why != "" {
		return why
	}
	if err := d.try(cmd, "a rollback"); err != nil {
		return err.Error()
	}
	return load.Backup + " is being loaded alongside the live data"
}

// delaysSwap returns what would keep the earlier code waiting for a loaded copy, or "". Jobs that
// started after the load do not count, because a frequent job could delay the rollback forever.
func delaysSwap(c state.Cluster, p state.PreparedRollback, task state.Task) string {
	if h, _ := c.Hosts.Get(task.Host); h.IsLost() {
		return "host " + task.Host + " is lost"
	}
	target, _ := c.Releases.Get(state.ReleaseKey(p.Command.To))
	for i := range owned(c, c.Instances) {
		isRun := i.Role == state.RoleJob && i.Active() && !c.OnLostHost(i)
		isReplaced := i.Revision != target.Spec.Services[i.Service].Hash
		if isRun && isReplaced && i.PlacedAt.Before(task.Loaded) {
			return i.Name + " is still running" + abortHint(c, i)
		}
	}
	return ""
}
