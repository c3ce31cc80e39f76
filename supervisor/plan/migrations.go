package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

// A release's jobs and the backups of SQL databases take turns. A dump holds a shared
// lock on every table, so a migration's ALTER TABLE would queue behind the dump, and
// every query of that table would queue behind the ALTER TABLE.

// maxBackupDelay limits how long a running job holds up scheduled backups, so that a
// hung job cannot stop them.
const maxBackupDelay = time.Hour

// waitForBackups returns why a job must wait for a backup or restore, or "" if it can
// start. It records the wait as an event, which the deploy command prints.
func (r *round) waitForBackups(s state.Service) string {
	for t := range r.Cluster.Tasks.Values() {
		locks := t.Kind == state.TaskBackup || t.Kind == state.TaskRestore && t.To == ""
		if !locks || !mayMigrate(r.Cluster.Spec, s, t.Service) {
			continue
		}
		why := fmt.Sprintf("waiting for the %s of %s to finish", t.Kind, t.Service)
		if !waitAnnounced(r.Cluster, s.Name, t.ID) {
			r.do(state.Note{Event: state.Event{Kind: state.EventJobWaiting, Service: s.Name, Object: t.ID, Reason: why}}, why)
		}
		return why
	}
	return ""
}

// waitAnnounced reports whether an event records that a job is waiting for a task.
func waitAnnounced(c state.Cluster, job, task string) bool {
	for e := range c.Events.Values() {
		if e.Kind == state.EventJobWaiting && e.Service == job && e.Object == task {
			return true
		}
	}
	return false
}

// migrating returns the name of a running job that a scheduled backup of the database
// must wait for, or "" if there is none.
func migrating(d *draft, database string) string {
	for i := range owned(d.Cluster, d.Cluster.Instances) {
		if i.Role != state.RoleJob || !i.Active() || !mayMigrate(d.Cluster.Spec, definitionOf(d.Cluster, i), database) {
			continue
		}
		if until := i.PlacedAt.Add(maxBackupDelay); d.Now.Before(until) {
			d.wake(until)
			return i.Service
		}
	}
	return ""
}

// mayMigrate reports whether a job may change the schema of a database with backups.
// A job that depends on SQL databases is assumed to use only those and the external
// databases. Any other job may use them all. A run counts even if a later revision
// has made its job a service.
func mayMigrate(spec state.Spec, job state.Service, database string) bool {
	if job.Scheduled() || !hasSQLBackups(spec, database) {
		return false
	}
	if _, external := spec.ExternalDatabase(database); external {
		return true
	}
	used := slices.DeleteFunc(dependencies(spec, job.Name), func(name string) bool { return !hasSQLBackups(spec, name) })
	return len(used) == 0 || slices.Contains(used, database)
}

func hasSQLBackups(spec state.Spec, name string) bool {
	b := spec.BackupOf(name)
	return b != nil && b.Engine != "redis" && !b.OfFiles()
}

// dependencies returns the direct and indirect dependencies of a service.
func dependencies(spec state.Spec, service string) []string {
	found := []string{service}
	for n := 0; n < len(found); n++ {
		for _, d := range spec.Services[found[n]].DependsOn {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
	}
	return found[1:]
}
