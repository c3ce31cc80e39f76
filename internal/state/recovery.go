package state

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// SupersededData is the data of a service on a lost host after a recovery has
// started the service on another host.
type SupersededData struct {
	Service string `json:"service"`
	// Places are the volumes and directories on the lost host.
	Places []string `json:"places,omitempty"`
	// RecoveredOn is the host that took over the service.
	RecoveredOn string `json:"recovered_on"`
	// Backup is the ID of the restored backup, and AsOf is its start time. Both
	// are zero if the service started empty.
	Backup string    `json:"backup,omitempty"`
	AsOf   time.Time `json:"as_of,omitzero"`
}

// supersede records on the lost host that recovery t has replaced its data.
func (ch *change) supersede(t Task) {
	h, ok := ch.Hosts.Get(t.Source)
	if !ok || !ch.Supports(stateformat.Lifecycle) {
		return
	}
	b, _ := ch.FindBackup(t.Backup)
	old := SupersededData{Service: t.Service, Places: ch.Spec.PlacesOf(t.Service), RecoveredOn: t.Host, Backup: t.Backup, AsOf: b.Began}
	h.Superseded = append(slices.Clone(h.Superseded), old)
	ch.Hosts = ch.Hosts.Put(h.Name, h)
}

// reportSuperseded emits an event for each old copy on a host that has returned.
func (ch *change) reportSuperseded(h Host) {
	for _, old := range h.Superseded {
		e := Event{
			Kind: EventDataSuperseded, Service: old.Service, Host: h.Name,
			Names: old.Places, Object: old.Backup, Target: old.RecoveredOn, Empty: old.Backup == "",
		}
		if !old.AsOf.IsZero() {
			e.Duration = ch.now.Sub(old.AsOf)
		}
		ch.event(e)
	}
}

// PlacesOf names the volumes and directories that hold the data of a service.
func (s Spec) PlacesOf(service string) []string {
	var places []string
	for _, m := range s.DataOf(service) {
		if slices.Contains(s.Services[service].MountedFiles, m.Source) {
			places = append(places, "file "+m.Source)
			continue
		}
		places = append(places, m.Place())
	}
	return places
}

// Stranded returns the services whose data is on the given host, sorted by name.
// It returns nil unless the host is lost.
func (c Cluster) Stranded(host string) []string {
	if h, _ := c.Hosts.Get(host); !h.IsLost() {
		return nil
	}
	var names []string
	for home := range c.Homes.Values() {
		if s, _ := c.Service(home.Service); home.Host == host && s.HasHome() {
			names = append(names, home.Service)
		}
	}
	return names
}

// OnLostHost reports whether an instance is on a lost host. A stateful instance
// keeps its last phase there, although it serves no one.
func (c Cluster) OnLostHost(i Instance) bool {
	h, _ := c.Hosts.Get(i.Host)
	return h.IsLost()
}

func isBucket(target string) bool { return strings.HasPrefix(target, "s3://") }

// ReadableOn reports whether a host has access to a copy of the backup: one in a
// bucket, or one in its own directories.
func (r BackupRecord) ReadableOn(host string) bool {
	return (r.Host == host && len(r.Copies) > 0) || slices.ContainsFunc(r.Copies, isBucket)
}

// HasRemoteTarget reports whether backups are stored away from the host that
// takes them. It is false for a nil Backup.
func (b *Backup) HasRemoteTarget() bool { return b != nil && slices.ContainsFunc(b.To, isBucket) }

// maxRecoveryBackups limits how many backups a recovery tries, in addition to the
// newest verified one.
const maxRecoveryBackups = 10

// RecoveryBackups returns the backups that a recovery of a service tries on a
// host, newest first. One of them may be the end of a continuous backup.
func (c Cluster) RecoveryBackups(service, host string) []BackupRecord {
	c = c.For(service)
	if !c.Spec.Services[service].RestoresData() {
		return nil
	}
	all := slices.DeleteFunc(slices.Collect(c.BackupsOf(service)), func(r BackupRecord) bool { return !r.ReadableOn(host) })
	slices.Reverse(all)
	if end, ok := c.pointRecord(Point{Service: service}); ok && end.ReadableOn(host) {
		all = slices.Insert(all, c.newerThan(end, all), end)
	}
	if verified := slices.IndexFunc(all, BackupRecord.Restorable); verified >= maxRecoveryBackups {
		return append(all[:maxRecoveryBackups], all[verified])
	}
	return all[:min(len(all), maxRecoveryBackups)]
}

// Recoverable reports whether a host that is not lost can read a backup of a service.
func (c Cluster) Recoverable(service string) bool {
	for _, h := range c.PermanentHosts() {
		if !h.IsLost() && len(c.RecoveryBackups(service, h.Name)) > 0 {
			return true
		}
	}
	return false
}

// RecoverCommand returns the command that recovers all services of a lost host.
func (c Cluster) RecoverCommand(host string) string {
	command := "supervisord data recover --from " + host
	if slices.ContainsFunc(c.Stranded(host), func(service string) bool {
		return !c.InPreview(service) && !c.Recoverable(service) && !c.RecoverableByOwners(service)
	}) {
		command += " --empty"
	}
	return command
}

// Exposure is the reason why the data of a service would be lost with its host.
type Exposure string

// The kinds of exposure.
const (
	// ExposureNoBackup: the service has no x-backup key.
	ExposureNoBackup Exposure = "no_backup"
	// ExposureWritableFile: only Service.MountedFiles tie the service to its host.
	ExposureWritableFile Exposure = "writable_file"
	// ExposureLocalBackup: all backup targets are directories of the same host.
	ExposureLocalBackup Exposure = "local_backup"
	// ExposureNoKey: backups are encrypted, and no identity file is configured.
	ExposureNoKey Exposure = "no_key"
	// ExposurePartialBackup: the backups omit some storage; see Spec.Unprotected.
	ExposurePartialBackup Exposure = "partial_backup"
)

// targetExposure returns why no other host could read the backups, or "" if one could.
func (s Spec) targetExposure(b *Backup) Exposure {
	switch {
	case !b.HasRemoteTarget():
		return ExposureLocalBackup
	case len(b.EncryptTo) > 0 && s.Backup.Identity == "":
		return ExposureNoKey
	}
	return ""
}
