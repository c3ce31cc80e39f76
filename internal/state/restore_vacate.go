package state

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// VacateStorage stops every service that mounts the storage until a restore ends. It is proposed once
// the restored data is ready to be swapped in.
type VacateStorage struct {
	Task    string  `json:"task"`
	Service string  `json:"service"`
	Storage []Mount `json:"storage"`
}

func (cmd VacateStorage) apply(ch *change) error {
	t, ok := ch.Tasks.Get(cmd.Service)
	switch {
	case !ok || t.ID != cmd.Task || t.Kind != TaskRestore:
		return refuse("task %s was canceled", cmd.Task)
	case len(cmd.Storage) == 0:
		return refuse("task %s names no storage", cmd.Task)
	case t.Swapping():
		return nil
	case ch.switching(cmd.Service):
		return refuse("the primary of %s is being switched", cmd.Service)
	}
	t.Storage = cmd.Storage
	for other := range ch.Tasks.Values() {
		changesData := other.Kind.Relocates() || other.Swapping()
		if other.ID != t.ID && ch.mountsSwapped(t, other.Service) && !slices.Contains(t.Set, other.Service) && changesData {
			return refuse("a %s of %s is in progress (%s)", other.Kind, other.Service, other.ID)
		}
	}
	ch.Tasks = ch.Tasks.Put(t.Service, t)
	return nil
}

// Swapping reports whether a restore has started to replace storage. Such a task must
// stay in the state until its host reports that the storage is entirely old or entirely new.
func (t Task) Swapping() bool { return len(t.Storage) > 0 }

// StoppedBy reports whether a service must not run while task t replaces its storage, or a set that it may use.
func (c Cluster) StoppedBy(t Task, service string) bool {
	return c.mountsSwapped(t, service) || (t.StopsWriters() && c.For(t.Service).IsWriter(service, t.Set))
}

func (c Cluster) mountsSwapped(t Task, service string) bool {
	if !t.Swapping() {
		return false
	}
	s, _ := c.Service(service)
	// On another host, the same name or path is other storage.
	if home := c.HomeOf(s); home != "" && home != t.Host {
		return false
	}
	affected := slices.ContainsFunc(s.Container.Mounts, func(m Mount) bool { return slices.ContainsFunc(t.Storage, m.affectedBySwap) })
	return affected || (c.Supports(stateformat.Avoidance) && c.For(service).readsAbove(s, t))
}

// readsAbove reports whether a service reads the storage that task t replaces through a parent directory.
// Monitoring agents, and the services of other projects, do not depend on the data below their mounts.
func (c Cluster) readsAbove(s Service, t Task) bool {
	// Storage that every host sees is replaced for its readers too.
	s.SharedMounts = nil
	for _, storage := range t.Storage {
		if !c.Spec.Needs(s, storage) {
			continue
		}
		for _, writer := range c.Spec.Services {
			if writer.Container.mountsExactly(storage) && !s.Placement.excludes(writer.Placement) {
				return true
			}
		}
	}
	return false
}

// affectedBySwap reports whether a container with mount m can write to the storage, or would
// still see the old files after the storage has been replaced.
func (m Mount) affectedBySwap(storage Mount) bool {
	return storage.Contains(m) || (!m.ReadOnly && m.Contains(storage))
}

// swapOf returns the restore that is replacing storage of a service.
func (c Cluster) swapOf(service string) (Task, bool) {
	for t := range c.Tasks.Values() {
		if c.StoppedBy(t, service) {
			return t, true
		}
	}
	return Task{}, false
}

// strandedSwap reports whether t is a restore on a lost host, which a recovery may replace.
func (c Cluster) strandedSwap(t Task) bool {
	h, _ := c.Hosts.Get(t.Host)
	return c.OutlastsSilence(t) && h.IsLost()
}

// endSwap lets the services of a successful swap start without a backoff, because their
// failures may have been caused by the old data. Their storage is in new directories, which may be empty.
func (ch *change) endSwap(t Task) {
	for name := range ch.Spec.Services {
		if ch.StoppedBy(t, name) {
			ch.Failures = ch.Failures.Delete(name)
		}
		if ch.mountsSwapped(t, name) {
			ch.forgetDirectories(name)
		}
	}
}

// withSwapTarget sets the target in an event about a restore in place of a service's storage.
// An empty target stands for its database.
func (c Cluster) withSwapTarget(e Event) Event {
	c = c.For(e.Service)
	if e.Target == "" && c.Spec.BackupOf(e.Service).SwapsStorage() {
		e.Target = "service:" + e.Service
	}
	return e
}
