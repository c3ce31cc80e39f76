package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// recordVersion stores the history of a service with a new version of its data.
func (ch *change) recordVersion(service string, h DataHistory, v DataVersion) {
	if len(ch.JobsLackedBy(v, ch.Spec, service)) == 0 {
		h.Behind = false
		v.Unknown = v.Unknown && len(v.Migrations) == 0
	}
	changes := append(slices.Clone(h.Changes), DataChange{DataVersion: v, At: ch.now, Index: ch.index})
	h.Changes = changes[max(0, len(changes)-maxDataChanges):]
	ch.DataHistories = ch.DataHistories.Put(service, h)
}

// recordMigration records the effect of a run that has completed. It must precede the update of the job's status.
func (ch *change) recordMigration(i Instance) {
	if i.Role != RoleJob || !ch.Supports(stateformat.Avoidance) {
		return
	}
	spec := ch.Spec
	run, _ := ch.Jobs.Get(i.Service)
	if len(run.Args) > 0 || (run.AfterRecovery && i.PlacedAt.Before(run.Due)) {
		return
	}
	// A run outlives its release.
	for r := range ch.Releases.Values() {
		if r.Spec.Services[i.Service].Hash == i.Revision {
			spec = r.Spec
		}
	}
	services := spec.BackedUp()
	for service := range ch.DataHistories.All() {
		if ch.Owns(service) && !slices.Contains(services, service) {
			services = append(services, service)
		}
	}
	for _, service := range services {
		m, needed := ch.neededBy(spec, service).Migrations[i.Service]
		if h := ch.historyOf(service); needed && m.Hash == i.Revision && !h.current().has(i.Service, m) {
			ch.recordVersion(service, h, h.current().with(i.Service, m))
		}
	}
}

// settleData runs before next replaces the active spec. If a rollback has resolved what restored
// data lacked, the migrations of later releases must not count against that restore.
func (ch *change) settleData(next Spec) {
	for service, h := range ch.DataHistories.All() {
		_, remains := next.Services[service]
		switch {
		case !ch.Owns(service):
		case !remains && next.BackupOf(service) == nil:
			ch.DataHistories = ch.DataHistories.Delete(service)
		case h.Behind && len(ch.JobsLackedBy(h.current(), ch.Spec, service)) == 0:
			h.Behind = false
			ch.DataHistories = ch.DataHistories.Put(service, h)
		}
	}
}

// followReplacedData records the version of the data that a task has put in place. It adds to the
// task's result the jobs that run again, and those that are left to an operator.
func (ch *change) followReplacedData(result *TaskResult) {
	t, service := result.Task, result.Uses()
	result.Jobs = jobs{ch}.repeatInPreview(t.Kind.Of(service))
	if !ch.Supports(stateformat.Avoidance) {
		return
	}
	h := ch.historyOf(service)
	v := ch.restoredVersion(t)
	if b, _ := ch.FindBackup(t.Backup); t.Only != "" && len(b.Databases) != 1 {
		v = v.shared(h.current())
	}
	h.Restored = ch.now
	h.Backup = t.Backup
	h.Behind = true
	ch.recordVersion(service, h, v)
	// The first release of a rebuild runs all jobs once all data is restored.
	if t.Kind == TaskRecover && !ch.isDisposable(service) && !ch.Rebuild.Active() {
		result.Jobs = jobs{ch}.repeatAfterRecovery(service, v)
	}
	result.Missing = ch.MissingMigrationsOf(service)
}

// followDoubtfulSwap records that a service has either its previous data or the data that a task restores.
func (ch *change) followDoubtfulSwap(t Task) {
	h := ch.historyOf(t.Uses())
	v := h.current().shared(ch.restoredVersion(t))
	if maps.Equal(v.Migrations, h.current().Migrations) {
		return
	}
	v.Unknown = true
	h.Restored = ch.now
	h.Backup = t.Backup
	h.Behind = true
	ch.recordVersion(t.Uses(), h, v)
}

// restoredVersion returns the version of the data that a task restores.
func (c Cluster) restoredVersion(t Task) DataVersion {
	b, recorded := c.FindBackup(t.Backup)
	if p, ok := ParsePoint(t.Backup); ok && !p.At.IsZero() {
		// The restore may have closed the chain, which puts a time after its last transaction out of reach.
		b = BackupRecord{ID: t.Backup, Service: p.Service, Began: p.At}
		recorded = true
	}
	active, _ := c.Releases.Get(ReleaseKey(c.Spec.Revision))
	switch {
	case t.Empty && c.RecoverableByOwners(t.Service):
		// The recovery of the service that backs up the storage accounts for this data.
		return c.historyOf(t.Service).current()
	case t.Empty:
		return DataVersion{}
	case !recorded || t.From != "" || !c.Owns(b.Service):
		// The definitions and revisions of different projects are not comparable.
		return DataVersion{Unknown: true}
	case isPoint(b.ID):
		return c.historyOf(b.Service).last(func(change DataChange) bool { return !change.At.After(b.Began) })
	case b.Data != nil:
		return b.Data.DataVersion
	case c.Rollout.restoring(b.ID) && b.Before > active.Back:
		// The backup was taken after the rollback's target had completed its jobs.
		return c.neededBy(c.Spec, b.Service)
	}
	return DataVersion{Unknown: true}
}

// repeatAfterRecovery makes the jobs due that recovered data lacks, and returns their names. It
// leaves a job that is stopped, or that has failed its release, to an operator.
func (ch jobs) repeatAfterRecovery(service string, v DataVersion) (names []string) {
	lacked := ch.JobsLackedBy(v, ch.Spec, service)
	for _, name := range lacked {
		last, _ := ch.Jobs.Get(name)
		scale, _ := ch.Scales.Get(name)
		repeatable := (ch.Completed(name) || last.AfterRecovery) && scale.Desired > 0 && !scale.Stopped()
		if repeatable {
			// If the data may have the migration already, only other jobs wait for the run.
			awaited := slices.ContainsFunc(lacked, func(other string) bool { return slices.Contains(ch.Spec.requiredBy(other), name) })
			again := v.Unknown && !awaited && ch.Completed(name)
			ch.Jobs = ch.Jobs.Put(name, JobRun{Service: name, Revision: ch.Spec.Revision, Due: ch.now, Again: again, AfterRecovery: true})
			ch.Failures = ch.Failures.Delete(name)
			ch.event(Event{Kind: EventJobDue, Service: name, By: TaskRecover.Of(service)})
		}
		if ch.isDue(name) {
			names = append(names, name)
		}
	}
	return names
}

// Prepares reports whether the effect of a job may be stored in the data of a service or an external
// database. That includes the data of other services that a restore of its storage replaces.
func (s Spec) Prepares(job, service string) bool {
	if s.writesThrough(job, service) {
		return true
	}
	storage := s.WrittenBy(service)
	if s.BackupOf(service).SwapsStorage() {
		storage = s.BackedUpStorage(service)
	}
	replaced := func(m Mount) bool { return !m.ReadOnly && slices.ContainsFunc(storage, m.Overlaps) }
	for name, other := range s.Services {
		if slices.ContainsFunc(other.Container.Mounts, replaced) && (name == job || s.writesThrough(job, name)) {
			return true
		}
	}
	return false
}

// writesThrough reports whether a job may store its effect by connecting to a service. A job that uses
// a database with a schema is assumed to use Redis only as a cache.
func (s Spec) writesThrough(job, service string) bool {
	used := s.usedByJob(s.Services[job])
	isDatabase := s.Services[service].isDatabase() || s.BackupOf(service).OfDatabase()
	isCache := isDatabase && !s.hasSchema(service) && slices.ContainsFunc(used, s.hasSchema)
	return slices.Contains(used, service) && !isCache
}

func (s Spec) requiredBy(service string) []string { return s.dependenciesOf(s.Services[service]) }
