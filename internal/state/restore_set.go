package state

import (
	"maps"
	"slices"
)

// The restores of a set load their copies alongside the live data. The leader then stops the services that may use
// that data, and commits all swaps at once. Until then, a failure of one restore ends all, and nothing has changed.

// BeginSet starts tasks for several stores of one project, or none. Restores become parts of one restore.
type BeginSet struct {
	// Service is any of the stores, and selects the project.
	Service string      `json:"service"`
	Tasks   []BeginTask `json:"tasks"`
}

// StopWriters stops the services that may use the stores of a set, all of whose copies are loaded.
type StopWriters struct {
	Task    string `json:"task"`
	Service string `json:"service"`
}

func (cmd BeginSet) apply(ch *change) error {
	var stores []string
	isRepeated := true
	for _, part := range cmd.Tasks {
		if !ch.Owns(part.Service) || part.Kind.Relocates() || part.Kind != cmd.Tasks[0].Kind || part.To+part.Only != "" {
			return refuse("a set has tasks of one kind for whole stores of one project")
		}
		_, isDone := ch.AlreadyRestored(Task{Kind: part.Kind, Service: part.Service, Backup: part.Backup}, ch.now)
		stores, isRepeated = append(stores, part.Service), isRepeated && isDone && part.Once
	}
	if isRepeated {
		return refuse("the set is empty, or has already been restored")
	}
	trial := *ch
	for _, part := range cmd.Tasks {
		part.Once = false
		if err := part.apply(&trial); err != nil {
			return err
		}
		if t, _ := trial.Tasks.Get(part.Service); t.Kind == TaskRestore {
			t.Set = stores
			trial.Tasks = trial.Tasks.Put(t.Service, t)
		}
	}
	*ch = trial
	return nil
}

// PartsOf returns the unfinished parts of the restore that a task belongs to, or nil if it restores no set.
func (c Cluster) PartsOf(t Task) []Task {
	if len(t.Set) == 0 {
		return nil
	}
	return slices.DeleteFunc(c.TasksOf(c.SetOf(t)), func(part Task) bool { return len(part.Set) == 0 })
}

// IsSetLoaded reports whether a task restores a set, and all of that is ready to be swapped in.
func (c Cluster) IsSetLoaded(t Task) bool {
	return len(t.Set) > 0 && !slices.ContainsFunc(c.PartsOf(t), func(part Task) bool { return part.Loaded.IsZero() })
}

func (cmd StopWriters) apply(ch *change) error {
	t, err := ch.runningRestore(cmd.Service, cmd.Task)
	switch {
	case err != nil || t.StopsWriters():
		return err
	case !ch.IsSetLoaded(t):
		return refuse("the set of task %s is not loaded", t.ID)
	case t.ForRollback && !ch.Rollout.restoring(t.Backup):
		return refuse("no rollback is waiting for task %s", t.ID)
	}
	for _, part := range ch.PartsOf(t) {
		part.WritersStopped = ch.now
		ch.Tasks = ch.Tasks.Put(part.Service, part)
	}
	return nil
}

// StopsWriters reports whether a task keeps the writers of its set from running.
func (t Task) StopsWriters() bool { return !t.WritersStopped.IsZero() }

// IsWriter reports whether a service of the view's project may use some stores. Any code may, because
// depends_on is optional. Only databases do not, and stateful servers of others that show no sign of it, such as a broker.
func (c Cluster) IsWriter(service string, stores []string) bool {
	s, defined := c.Spec.Services[service]
	switch {
	case !defined || s.isDatabase():
		return false
	case s.SidecarOf() != "":
		return c.IsWriter(s.SidecarOf(), stores)
	case !s.Stateful || s.Job != nil || s.Ingress != nil || len(s.DependsOn) > 0 || !c.isServer(s):
		return true
	}
	return slices.ContainsFunc(stores, func(store string) bool {
		isStored := func(m Mount) bool { return slices.ContainsFunc(c.Spec.BackedUpStorage(store), m.Overlaps) }
		return RefersTo(c.Spec, service, store) || slices.ContainsFunc(s.Container.Mounts, isStored)
	})
}

// isServer reports whether another service uses a service, and none runs the same image.
func (c Cluster) isServer(s Service) (isUsed bool) {
	for name, other := range c.Spec.Services {
		if name != s.Name && other.Container.Image == s.Container.Image {
			return false
		}
		isUsed = isUsed || (name != s.Name && RefersTo(c.Spec, name, s.Name))
	}
	return isUsed
}

// WritersOf returns the instances that keep a set from being swapped in, including those of removed services and
// those that a rollback replaces. Those on lost hosts cannot be waited for.
func (c Cluster) WritersOf(t Task) (all []Instance) {
	c = c.For(t.Service)
	for i := range c.Instances.Values() {
		if !c.Owns(i.Service) || i.Phase == Done || c.OnLostHost(i) {
			continue
		}
		s, defined := c.Spec.Services[i.Service]
		isReplaced := !defined || (t.ForRollback && i.Revision != s.Hash && !i.IsAdopted())
		if own, _ := c.OwnDefinition(i); c.IsWriter(i.Service, t.Set) || (isReplaced && !own.isDatabase() && !s.isDatabase()) {
			all = append(all, i)
		}
	}
	return all
}

func (ch *change) commitSet(t Task) error {
	if left := ch.WritersOf(t); !t.StopsWriters() || len(left) > 0 {
		return refuse("the services that use the set of task %s have not stopped", t.ID)
	}
	trial := *ch
	for _, part := range ch.PartsOf(t) {
		if err := trial.commitSwap(part); err != nil {
			return err
		}
	}
	*ch = trial
	ch.resumeWriters()
	return nil
}

// byFailedRestore is the Rest.By of the services that would see stores from different moments.
const byFailedRestore = "an incomplete restore"

// failSet follows the failure of a task that may be part of a set. Before the commit, it ends the other
// parts. Afterward they continue, so the writers stay stopped until a restore is complete or an operator starts them.
func (ch *change) failSet(t Task) {
	if !t.Committed {
		for _, part := range ch.PartsOf(t) {
			FinishTask{Error: "nothing was changed, because the restore of " + t.Service + " has ended"}.finish(ch, part)
		}
		return
	}
	for _, name := range slices.Sorted(maps.Keys(ch.Spec.Services)) {
		s := ch.Spec.Services[name]
		scale, _ := ch.Scales.Get(name)
		if len(t.Set) > 1 && ch.IsWriter(name, t.Set) && !scale.Stopped() && (!s.Once() || s.Scheduled()) {
			ch.setRest(name, Rest{By: byFailedRestore, Since: ch.now})
			ch.event(Event{Kind: EventServiceStopped, Service: name, By: byFailedRestore})
		}
	}
}

// AwaitsCompleteRestore reports whether the stores of the view's project may be from different moments, and
// no operator has accepted that by starting a service.
func (c Cluster) AwaitsCompleteRestore() (isStopped bool) {
	for name, s := range c.Spec.Services {
		scale, _ := c.Scales.Get(name)
		if !scale.Stopped() && !s.Once() && c.IsWriter(name, c.Spec.Stores()) {
			return false
		}
		isStopped = isStopped || (scale.Stopped() && scale.Rest.By == byFailedRestore)
	}
	return isStopped
}

// resumeWriters undoes the stops of failSet.
func (ch *change) resumeWriters() {
	for name := range ch.Spec.Services {
		if scale, _ := ch.Scales.Get(name); scale.Stopped() && scale.Rest.By == byFailedRestore {
			scale.Rest = nil
			ch.Scales = ch.Scales.Put(name, scale)
		}
	}
}
