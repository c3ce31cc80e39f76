package state

import (
	"iter"
	"slices"
	"time"
)

// The deletion policy decides whether a backup, WAL file, volume copy or project file may be
// deleted. Code that deletes one of them queries the policy and has no exceptions of its own.

// DeletionHold is the reason why something must not be deleted yet. It is empty if there is none.
type DeletionHold string

// The holds.
const (
	// HeldByRevision means that a retained revision, or a rollback to it, needs the data, or that
	// the backup is from before a recent deploy.
	HeldByRevision DeletionHold = "revision"
	// HeldByRetention means that the retention from before a recent change retains the backup.
	HeldByRetention DeletionHold = "retention"
	// HeldByDrop means that a drop in rows or size has not been acknowledged.
	HeldByDrop DeletionHold = "drop"
	// HeldByLostHost means that the original data, or a copy of the backup, is unavailable.
	HeldByLostHost DeletionHold = "lost_host"
	// HeldByMove means that the data is being moved or recovered.
	HeldByMove DeletionHold = "move"
	// HeldByClock means that the time has jumped, so ages may be wrong.
	HeldByClock DeletionHold = "clock"
	// HeldByOtherCopy means that another copy of the state may be using the targets.
	HeldByOtherCopy DeletionHold = "other_copy"
	// HeldByAbsence means that the files are missing or in a former store, and may return.
	HeldByAbsence DeletionHold = "absence"
)

// Reason describes a hold on backups, as a clause.
func (h DeletionHold) Reason() string {
	switch h {
	case HeldByRevision:
		return "a rollback with data may follow"
	case HeldByRetention:
		return "keep was shortened"
	case HeldByDrop:
		return "a drop in rows or size is not acknowledged"
	case HeldByLostHost:
		return "a host is lost"
	case HeldByMove:
		return "the data is moving to another host"
	case HeldByClock:
		return "the time has jumped"
	case HeldByOtherCopy:
		return "a host may have been restored or cloned, and the backups are not reconciled"
	case HeldByAbsence:
		return "the files are missing or at a former endpoint"
	}
	return string(h)
}

// Waits reports whether the hold only delays a deletion, so that an operator can prevent it.
func (h DeletionHold) Waits() bool { return h == HeldByRetention || h == HeldByClock }

// deletionWait is the delay of deletions that go beyond routine retention.
const deletionWait = 24 * time.Hour

// HoldOnBackups returns the hold on all backups and WAL files of a service. PruneNow does not
// lift such a hold.
func (c Cluster) HoldOnBackups(service string) DeletionHold {
	_, dropped := c.OpenDrop(service)
	home, placed := c.Homes.Get(service)
	task, _ := c.taskOn(service)
	switch {
	case c.Unreconciled():
		return HeldByOtherCopy
	case dropped:
		return HeldByDrop
	case placed && !c.hostAvailable(home.Host):
		return HeldByLostHost
	case task.Kind.Relocates():
		return HeldByMove
	}
	return ""
}

func (c Cluster) hostAvailable(name string) bool {
	h, known := c.Hosts.Get(name)
	return known && !h.IsLost()
}

// HoldOnCopy returns the hold on the data that a move or recovery has written to its host.
func (c Cluster) HoldOnCopy(t Task) DeletionHold {
	running, _ := c.Tasks.Get(t.Service)
	home, _ := c.Homes.Get(t.Service)
	switch {
	case running.ID == t.ID || home.Host == t.Host:
		return HeldByMove
	case t.Kind != TaskMove:
		// The backup that a recovery has read still exists.
		return ""
	case !c.hostAvailable(t.Source):
		return HeldByLostHost
	}
	if _, missing := c.MissingStorage(t); missing {
		return HeldByLostHost
	}
	return ""
}

// HoldOnFile returns the hold on a file in the project directory, which has a name in
// Spec.Inputs and an absolute path.
func (c Cluster) HoldOnFile(name, path string) DeletionHold {
	exposes := func(m Mount) bool { return m.Copy.ID == "" && m.Contains(Mount{Type: "bind", Source: path}) }
	for _, spec := range c.RetainedSpecs() {
		if _, stored := spec.Inputs.File(name); stored {
			return HeldByRevision
		}
		for _, s := range spec.Services {
			if slices.ContainsFunc(s.Container.Mounts, exposes) {
				return HeldByRevision
			}
		}
	}
	return ""
}

// RetainedSpecs returns the specs that run or can be rolled back to, starting with the active one.
func (c Cluster) RetainedSpecs() []Spec {
	all := []Spec{c.Spec}
	if c.Canary.Active() {
		all = append(all, c.Canary.Spec)
	}
	for r := range c.Releases.Values() {
		all = append(all, r.Spec)
	}
	return all
}

// activeSpecs iterates over the active specs in the order of Views, but allocates no views.
func (c Cluster) activeSpecs() iter.Seq[Spec] {
	return func(yield func(Spec) bool) {
		main := c.Main()
		if !yield(main.Spec) {
			return
		}
		for p := range main.Projects.Values() {
			if !yield(p.Spec) {
				return
			}
		}
	}
}

// AllSpecs returns the retained specs of all projects.
func (c Cluster) AllSpecs() (all []Spec) {
	for view := range c.Views() {
		all = append(all, view.RetainedSpecs()...)
	}
	return all
}
