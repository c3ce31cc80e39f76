package plan

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A rollback with data first loads its copies while the active revision keeps running, so that a full
// disk or a bad backup changes nothing. rollback_restore.go continues once the revision has changed.

// loadPatience is how long a load waits for its database, or for a host that is lost.
const loadPatience = 10 * time.Minute

// Loads returns the restores whose copies are loaded before the revision changes.
func (p Rollback) Loads(c state.Cluster) (loads []state.Restore) {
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
	active := c.Spec.BackupOf(b.Service)
	earlier := target.BackupOf(b.Service)
	if active == nil || earlier == nil || active.Engine != earlier.Engine {
		return false
	}
	activeServer, _ := c.Spec.ExternalDatabase(b.Service)
	earlierServer, _ := target.ExternalDatabase(b.Service)
	sameStorage := slices.Equal(restoredStorage(c.Spec, b.Service), restoredStorage(c.WithStorage(target), b.Service))
	if activeServer.Address != earlierServer.Address || !sameStorage {
		return false
	}
	if activeServer.Engine == "redis" {
		// An external Redis cannot be restored, which the check of the backup reports immediately.
		return false
	}
	changes := func(name string) bool { return c.Spec.Services[name].Hash != target.Services[name].Hash }
	fillsNewStorage := active.Engine == state.EngineCommand || HasUnknownRoot(c.Spec.Services[b.Service])
	if fillsNewStorage && (changes(b.Service) || !reflect.DeepEqual(active.Storage, earlier.Storage)) {
		// The active image and commands may write files that the target cannot read.
		return false
	}
	// If the database is down or unhealthy, the rollback may be its repair, but it brings no host back.
	home, _ := c.Hosts.Get(c.HomeOf(c.Spec.Services[b.Service]))
	mayRepair := !home.IsLost() && slices.ContainsFunc(append(dependencies(c.Spec, b.Service), b.Service), changes)
	_, _, err := TaskHost(c, TaskOrder{Kind: state.TaskRestore, Backup: b.ID})
	isUnhealthy := !active.SwapsStorage() && readyHost(c, b.Service) != "" && c.Working(b.Service) == 0
	return (err == nil && !isUnhealthy) || !mayRepair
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
	var waits []loadWait
	var due []state.BeginTask
	for _, load := range p.Loads {
		wait, begin := nextLoadStep(d, p, load)
		if wait.why != "" {
			d.pend(load.Service, fmt.Sprintf("the rollback to revision %d is waiting: %s", p.Command.To, wait.why))
			waits = append(waits, wait)
		}
		due = append(due, begin...)
	}
	for _, cmd := range loadCommands(d.Cluster, p, due) {
		if err := d.try(cmd, "a rollback"); err != nil {
			waits = slices.Insert(waits, 0, loadWait{err.Error(), workDeadline})
		}
	}
	if len(waits) > 0 {
		cancelOverdueRollback(d, p, waits)
		return
	}
	if err := d.try(p.Command, "its copies are ready"); err != nil {
		d.do(state.CancelRollback{ID: p.ID, Why: err.Error()}, "the rollback has become impossible")
	}
}

// loadWait is the reason why a copy cannot be swapped in yet, and the timeout for that wait.
type loadWait struct {
	why     string
	timeout time.Duration
}

// cancelOverdueRollback ends a rollback that has waited too long, because it holds up deploys and backups.
// No timeout applies while one of the project's tasks is working, which may take hours.
func cancelOverdueRollback(d *draft, p state.PreparedRollback, waits []loadWait) {
	since := p.Began
	for t := range owned(d.Cluster, d.Cluster.Tasks) {
		if t.Loaded.IsZero() {
			return
		}
		since = later(since, t.Loaded)
	}
	wait := slices.MinFunc(waits, func(a, b loadWait) int { return cmp.Compare(a.timeout, b.timeout) })
	if d.elapsed(since, wait.timeout) {
		d.do(state.CancelRollback{ID: p.ID, Why: wait.why}, "it has waited too long")
	}
}

// nextLoadStep returns the wait for a copy, which has no reason if the copy could be swapped in now. begin has the
// task of a load that can start.
func nextLoadStep(d *draft, p state.PreparedRollback, load state.Restore) (wait loadWait, begin []state.BeginTask) {
	loading := loadWait{load.Backup + " is being loaded alongside the live data", workDeadline}
	task, _ := d.Cluster.Tasks.Get(load.Service)
	started := task.ForRollback && task.Backup == load.Backup && !task.Committed
	if started && task.Loaded.IsZero() {
		return loading, nil
	}
	_, host, err := TaskHost(d.Cluster, TaskOrder{Kind: state.TaskRestore, Backup: load.Backup})
	switch {
	case err != nil:
		return loadWait{err.Error(), loadPatience}, nil
	case started:
		return loadWait{delaysSwap(d.Cluster, p, task), workDeadline}, nil
	}
	cmd := state.BeginTask{Kind: state.TaskRestore, Service: load.Service, Host: host, Backup: load.Backup, By: p.Command.By, ForRollback: true}
	if why := makeWayForRestore(d, cmd); why != "" {
		return loadWait{why, workDeadline}, nil
	}
	return loading, []state.BeginTask{cmd}
}

// loadCommands returns the commands that start the due loads. If all of several stores are loaded ahead, they
// are a set, which starts once none of them has to wait.
func loadCommands(c state.Cluster, p state.PreparedRollback, due []state.BeginTask) (cmds []state.Command) {
	hasStarted := slices.ContainsFunc(p.Loads, func(r state.Restore) bool {
		t, _ := c.Tasks.Get(r.Service)
		return t.ForRollback && t.Backup == r.Backup
	})
	isWhole := len(p.Loads) > 1 && len(p.Loads) == len(p.Command.Data.Backups)
	if isWhole && !hasStarted && c.Supports(stateformat.Sets) && canRestoreTogether(c, p.Loads) == nil {
		if len(due) < len(p.Loads) {
			return nil
		}
		return []state.Command{state.BeginSet{Service: due[0].Service, Tasks: due}}
	}
	for _, cmd := range due {
		cmds = append(cmds, cmd)
	}
	return cmds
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
