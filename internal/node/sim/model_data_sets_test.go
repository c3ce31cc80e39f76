package sim

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// This file backs up and restores all stores at once. Its invariants are:
//
//   - one-moment: no client is served between the first and the last swap of a set, unless an operator starts the
//     services after a restore that has failed.
//   - rows-have-files: the files of a set are read after its dumps.

// tornSet is the set of the stores that still have their earlier data, while others of their set do not.
type tornSet map[string]bool

// backUpSet mirrors "backup now".
func (d *dataModel) backUpSet(step) {
	if t, err := d.order(exchange.TaskOrder{Kind: state.TaskBackup}); err == nil {
		d.await(3*time.Minute, func(c state.Cluster) bool { return c.Index >= state.BackupIndex(t.ID) && len(c.TasksOf(t.ID)) == 0 })
	}
}

// onSet returns an action that starts the tasks of a kind on the newest set, which it takes if there is none.
func (d *dataModel) onSet(kind state.TaskKind) func(step) {
	return func(st step) {
		if len(d.w.state().BackupSets()) == 0 {
			d.backUpSet(st)
		}
		sets := d.w.state().BackupSets()
		if len(sets) == 0 {
			return
		}
		if kind == state.TaskRestore {
			d.intendRestores(len(sets[0].Backups) - 1)
		}
		// A rejected order changes nothing, and the trace has the reason.
		_, _ = d.begin(exchange.TaskOrder{Kind: kind, Backup: sets[0].ID})
	}
}

// beginSwap follows the first change that a restore makes to live data. The caller must hold the lock.
func (d *dataModel) beginSwap(t state.Task) {
	if set := d.cluster.SetOf(t); len(t.Set) > 1 && d.torn[set] == nil {
		d.torn[set] = tornSet{}
		for _, store := range t.Set {
			d.torn[set][store] = true
		}
	}
}

// endSwap follows the last change. A restore also repairs what earlier ones have left. The caller must hold the lock.
func (d *dataModel) endSwap(t state.Task) {
	for _, left := range d.torn {
		delete(left, t.Service)
	}
}

// checkOneMoment checks that no site responds while the stores are from different moments.
func (d *dataModel) checkOneMoment() {
	unlock := d.lock()
	var left []string
	for _, stores := range d.torn {
		left = slices.AppendSeq(left, maps.Keys(stores))
	}
	c := d.cluster
	unlock()
	d.w.locked(func() {
		for _, b := range d.w.boxes {
			// A host that is cut off cannot be told to stop, and does not reach the stores.
			i, _ := c.Instances.Get(b.instance)
			isReachable := !d.w.machines[b.host].away && i.Active() && !c.OnLostHost(i)
			if len(left) > 0 && b.definition.Ingress != nil && b.definition.Project == "" && b.answers() && isReachable {
				d.w.fail("one-moment", "%s responds while %v have not been swapped with their set", b.instance, left)
				return
			}
		}
	})
}

// checkSetOrder checks a backup that starts to read files. The caller must hold the lock.
func (d *dataModel) checkSetOrder(t state.Task) {
	for _, dump := range d.backups.dumps {
		// A dump continues until its host notices that it has ended.
		if now, _ := d.cluster.Tasks.Get(dump.Service); now.ID == dump.ID && dump.Kind == state.TaskBackup && dump.Index() == t.Index() {
			d.fail("rows-have-files", "%s reads its files during the dump %s", t.ID, dump.ID)
		}
	}
}
