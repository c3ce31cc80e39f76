package state

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// The defaults of x-backup are not stored, so they also apply to the revisions of earlier versions. They
// take effect once all hosts support stateformat.SafeDefaults.

// defaultSchedule is the schedule of an x-backup that has none.
const defaultSchedule = "0 3 * * *"

// defaultKeep applies without x-backup.keep, and only to the backups with BackupRecord.ByDefault.
func defaultKeep() backup.Retention {
	return backup.Retention{Last: 3, Daily: 7, Weekly: 4, Monthly: 6}
}

// BackupScheduleOf returns the schedule of a service's backups, or "" if there is none. A continuous
// backup has its own schedule for base backups.
func (c Cluster) BackupScheduleOf(service string) string {
	switch b := c.For(service).Spec.BackupOf(service); {
	case b == nil:
		return ""
	case b.Schedule != "" || b.Unscheduled || b.Continuous != nil || !c.Supports(stateformat.SafeDefaults):
		return b.Schedule
	}
	return defaultSchedule
}

// takenByDefault reports whether neither an operator nor a key of x-backup has requested a task's backup.
func (c Cluster) takenByDefault(t Task) bool {
	b := c.For(t.Service).Spec.BackupOf(t.Service)
	switch {
	case b == nil || b.BeforeDeploy || !c.Supports(stateformat.SafeDefaults):
		return false
	case t.Before != 0:
		replaced, _ := c.For(t.Service).Releases.Get(ReleaseKey(t.Before - 1))
		return !replaced.Spec.backsUpBeforeDeploy(t.Service)
	}
	return t.By == "schedule" && b.Schedule == "" && c.BackupScheduleOf(t.Service) != ""
}

func (s Spec) backsUpBeforeDeploy(service string) bool {
	b := s.BackupOf(service)
	return b != nil && b.BeforeDeploy
}

// BacksUpBeforeMigration reports whether a release of the spec runs a job that may change the data of a
// service, and x-backup allows a backup before that job.
func (s Spec) BacksUpBeforeMigration(service string) bool {
	if b := s.BackupOf(service); b == nil || b.NotBeforeDeploy {
		return false
	}
	for job := range s.migrations() {
		if s.Prepares(job, service) {
			return true
		}
	}
	return false
}

// needsReleaseBackup reports whether the release that replaces old must first back up a service.
func (c Cluster) needsReleaseBackup(old Spec, service string) bool {
	if old.backsUpBeforeDeploy(service) || !c.Supports(stateformat.SafeDefaults) {
		return old.backsUpBeforeDeploy(service)
	}
	_, existed := old.Services[service]
	if _, external := c.Spec.ExternalDatabase(service); !existed && !external {
		// A new service may start on the data of docker compose, or on its own from an earlier revision.
		return len(c.currentStorage(service)) > 0 && c.Spec.BacksUpBeforeMigration(service)
	}
	return c.Spec.backsUpBeforeDeploy(service) || (c.Spec.BacksUpBeforeMigration(service) && !c.archivesNow(service))
}

// archivesNow reports whether a continuous backup can restore a service to the present moment.
func (c Cluster) archivesNow(service string) bool {
	a, _ := c.Archives.Get(service)
	h, bases := a.Starts(time.Time{}, c.Time.Add(clockSlack))
	if c.Spec.ContinuousOf(service) == nil || len(bases) == 0 || !h.Open() || a.Server.Error != "" {
		return false
	}
	return slices.ContainsFunc(h.Copies, func(k ChainCopy) bool { return k.Error == "" })
}

// OwedBackup returns the revision whose release has continued without a service's backup because
// the service was down, or 0. Whatever would change the data waits until the backup is taken.
func (c Cluster) OwedBackup(service string) uint64 {
	line, _ := c.BackupLines.Get(service)
	return line.Owed
}

func (ch *change) setOwedBackup(service string, revision uint64) {
	if line, _ := ch.BackupLines.Get(service); line.Owed != revision {
		line.Service = service
		line.Owed = revision
		ch.BackupLines = ch.BackupLines.Put(service, line)
	}
}

// waiveOwedBackups ends the waits for backups that the active spec no longer requires, or all waits.
func (ch *change) waiveOwedBackups(all bool) {
	for name := range ch.BackupLines.All() {
		required := ch.Spec.backsUpBeforeDeploy(name) || ch.Spec.BacksUpBeforeMigration(name)
		if ch.Owns(name) && (all || !required) {
			ch.setOwedBackup(name, 0)
		}
	}
}

// StorageBefore returns those of a backup's places that existed before the release that it is taken for.
// No instance has created the other places yet.
func (c Cluster) StorageBefore(service string, revision uint64, places []Mount) []Mount {
	replaced, retained := c.For(service).Releases.Get(ReleaseKey(revision - 1))
	if revision == 0 || (!retained && revision > 1) {
		return places
	}
	earlier, existed := replaced.Spec.Services[service]
	mounted := earlier.Container.Mounts
	if !existed {
		for _, s := range c.currentStorage(service) {
			mounted = append(mounted, s.Mount())
		}
	}
	return slices.DeleteFunc(slices.Clone(places), func(m Mount) bool { return !m.Within(mounted) })
}

func (b *Backup) disablesDefaults() bool { return b != nil && (b.Unscheduled || b.NotBeforeDeploy) }

func (s Spec) disablesBackupDefaults() bool {
	return slices.ContainsFunc(s.BackedUp(), func(name string) bool { return s.BackupOf(name).disablesDefaults() })
}

// WithSupportedBackups drops the keys that turn off the defaults of x-backup, as long as those are off anyway.
func (c Cluster) WithSupportedBackups(spec Spec) Spec {
	if c.Supports(stateformat.SafeDefaults) || !spec.disablesBackupDefaults() {
		return spec
	}
	plain := func(b *Backup) *Backup {
		if b == nil {
			return nil
		}
		supported := *b
		supported.Unscheduled = false
		supported.NotBeforeDeploy = false
		return &supported
	}
	spec.Services = maps.Clone(spec.Services)
	for name, s := range spec.Services {
		s.Backup = plain(s.Backup)
		spec.Services[name] = s
	}
	spec.Databases = slices.Clone(spec.Databases)
	for n, db := range spec.Databases {
		spec.Databases[n].Backup = plain(db.Backup)
	}
	// The hash changes, so that the same file is a new revision after the upgrade.
	spec.Hash = mix(spec.Hash, "default backups")
	return spec
}
