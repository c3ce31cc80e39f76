package state

import (
	"maps"
	"slices"
	"strings"
)

// This file derives operations from jobs, tasks, pairs, updates and maintenance.

// operations returns the operations in progress in all projects, migrations first.
func (c Cluster) operations() []Operation {
	all := c.migrationsInProgress()
	for t := range c.Tasks.Values() {
		all = append(all, c.TaskOperations(t)...)
	}
	for p := range c.Pairs.Values() {
		// A failed promotion waits for an operator, whose repair must not wait in turn.
		if p.Switch.Phase != "" && !p.PromotionFailed(c) {
			all = append(all,
				Operation{Kind: OperationSwitch, Service: p.Service, Host: p.Switch.From},
				Operation{Kind: OperationSwitch, Service: p.Service, Host: p.Switch.To})
		}
	}
	for scale := range c.Scales.Values() {
		if s, _ := c.Service(scale.Service); s.isDatabase() && c.isBetweenServers(scale) {
			all = append(all, s.StopOperation())
		}
	}
	for h := range c.Hosts.Values() {
		if c.isUnderMaintenance(h) {
			all = append(all, Operation{Kind: OperationReboot, Host: h.Name})
		}
	}
	return all
}

// migrationsInProgress includes the runs on lost hosts, and the runs of jobs that have since been changed or removed.
func (c Cluster) migrationsInProgress() (all []Operation) {
	for i := range c.Instances.Values() {
		if i.Role != RoleJob || !i.Active() {
			continue
		}
		job, known := c.OwnDefinition(i)
		if current, _ := c.Service(i.Service); !known {
			job = Service{Job: current.Job}
		}
		job.Name = i.Service
		for _, o := range c.JobOperations(job) {
			o.Job = i
			all = append(all, o)
		}
	}
	return all
}

// JobOperations returns the operations of a job's run. A release's job uses its own storage, its
// dependencies and the external databases. If it depends on no SQL database, it may use every database
// that does not depend on the job. A scheduled job is an ordinary client, and has no operations.
func (c Cluster) JobOperations(job Service) (all []Operation) {
	if job.Scheduled() {
		return nil
	}
	used := c.For(job.Name).Spec.usedByJob(job)
	for _, name := range append(used, job.Name) {
		all = append(all, Operation{Kind: OperationMigrate, Service: name})
	}
	return all
}

// usedByJob returns the services and external databases that a job may connect to.
func (s Spec) usedByJob(job Service) []string {
	used := s.dependenciesOf(job)
	if !slices.ContainsFunc(used, s.hasSchema) {
		for _, name := range slices.Sorted(maps.Keys(s.Services)) {
			if db := s.Services[name]; db.isDatabase() && !slices.Contains(s.dependenciesOf(db), job.Name) {
				used = append(used, name)
			}
		}
	}
	for _, db := range s.Databases {
		used = append(used, db.Name)
	}
	return used
}

// hasSchema reports whether a name belongs to a database other than Redis.
func (s Spec) hasSchema(name string) bool {
	if b := s.BackupOf(name); b.OfDatabase() {
		return b.Engine != "redis"
	}
	db := s.Services[name].Database
	return db != nil && db.Engine != "redis"
}

// TaskOperations returns the operations of a task, which need not have started. A restore counts
// for its destination.
func (c Cluster) TaskOperations(t Task) (all []Operation) {
	add := func(kind OperationKind, services ...string) {
		for _, name := range services {
			all = append(all, Operation{Kind: kind, Service: name, Host: t.Host, Task: t})
		}
	}
	spec := c.For(t.Service).Spec
	dumps := t.Kind == TaskBackup && !spec.BackupOf(t.Service).OfFiles()
	switch {
	case t.Kind == TaskRestoreTest || t.Kind == TaskPrune:
		add(OperationUpkeep, t.Service)
	case t.Kind == TaskMove:
		if running, _ := c.Tasks.Get(t.Service); running.Kind != TaskMove {
			t.Transfer = c.For(t.Service).TransferOf(t.Service, t.Host)
		}
		add(OperationMove, t.Services()...)
		if t.Vacant {
			add(OperationInterrupt, t.Services()...)
		}
	case t.replacesData():
		add(OperationReplace, t.Uses())
		add(OperationInterrupt, c.interruptedBy(t)...)
		add(OperationCopy, t.Service)
	case dumps && spec.hasSchema(t.Service):
		add(OperationDump, t.Service)
	case dumps || strings.HasPrefix(t.To, "database:"):
		add(OperationConnect, t.Service)
	default:
		add(OperationCopy, t.Service)
	}
	return all
}

// interruptedBy returns the other services that a restore stops, because they mount the storage that it replaces.
func (c Cluster) interruptedBy(t Task) (names []string) {
	if t.Kind != TaskRestore {
		return nil
	}
	spec := c.For(t.Uses()).Spec
	switch {
	case t.Swapping():
	case isPoint(t.Backup):
		t.Storage = spec.DatabaseStorage(t.Uses())
	case spec.BackupOf(t.Uses()).SwapsStorage():
		t.Storage = spec.BackedUpStorage(t.Uses())
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		if name != t.Uses() && c.StoppedBy(t, name) {
			names = append(names, name)
		}
	}
	return names
}

// StopOperation returns the operation that takes the service down in order to replace its instance.
func (s Service) StopOperation() Operation {
	if s.isDatabase() {
		return Operation{Kind: OperationRestart, Service: s.Name}
	}
	return Operation{Kind: OperationInterrupt, Service: s.Name}
}

// isBetweenServers reports whether a service is down because its instance is stopping, or for an
// operator's restart, which has a deadline. A release's new instance does not count: it may never
// become ready without a restore.
func (c Cluster) isBetweenServers(scale Scale) bool {
	if _, vacated := Vacated(c, scale.Service); vacated || scale.Wanted() == 0 || scale.Rewind.Held || c.LeftBehind(scale.Service) {
		return false
	}
	stopping := false
	for i := range c.Replicas(scale.Service) {
		if i.Phase == Ready || c.OnLostHost(i) {
			return false
		}
		stopping = stopping || i.Phase == Draining
	}
	p, _ := c.Progress.Get(scale.Service)
	return stopping || (scale.Restarting() && p.Stage == StageReplacement)
}

// isUnderMaintenance reports whether a host runs its update command or reboots. Between those phases,
// the round waits for releases, so their migrations must be able to start.
func (c Cluster) isUnderMaintenance(h Host) bool {
	m := c.Maintenance
	if m.Host() == h.Name && (m.Phase == MaintenanceUpdating || m.Phase == MaintenanceRebooting) {
		return true
	}
	// Outside a round, nothing ends the reboot of a host that never returns.
	return h.Reboot.InProgress() && !h.IsLost()
}
