package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// coverage finds the backups that hold the data of one service.
type coverage struct {
	Spec
	service string
	// sameCopy reports whether another service that mounts m has the same files in it.
	sameCopy func(other string, m Mount) bool
	// byName selects the first owner by name, even if another one backs up a larger directory.
	byName bool
}

// coverageByName is the coverage before stateformat.Stages: any backup of the same source counts.
func (s Spec) coverageByName(service string) coverage {
	return coverage{Spec: s, service: service, sameCopy: func(string, Mount) bool { return true }, byName: true}
}

// coverageOf assumes that each storage group is on one host.
func (s Spec) coverageOf(service string) coverage {
	return coverage{Spec: s, service: service, sameCopy: func(other string, m Mount) bool {
		return other == service || !s.isHostStorage(s.Services[service], m) || s.ShareStorage(s.Services[service], s.Services[other])
	}}
}

// coverageOf does not count the backups of a copy on another host.
func (c Cluster) coverageOf(service string) coverage {
	c = c.For(service)
	v := c.Spec.coverageOf(service)
	grouped := v.sameCopy
	s := c.Spec.Services[service]
	home, _ := c.Hosts.Get(c.HomeOf(s))
	v.sameCopy = func(other string, m Mount) bool {
		host := c.HomeOf(c.Spec.Services[other])
		recovered := slices.ContainsFunc(home.Superseded, func(old SupersededData) bool { return old.Service == other })
		together := home.Name == "" || host == "" || host == home.Name || recovered
		return grouped(other, m) && (together || !c.Spec.isHostStorage(s, m))
	}
	return v
}

// recoveryCoverageOf is coverageOf for recoveries, whose commands must replay as they were applied.
func (c Cluster) recoveryCoverageOf(service string) coverage {
	c = c.For(service)
	if !c.Supports(stateformat.Stages) {
		return c.Spec.coverageByName(service)
	}
	return c.coverageOf(service)
}

// owner returns the service whose file backups bring m back after the loss of its host, or "".
// That is the first one by name that backs up the outermost directory, because a recovery
// restores only into empty storage.
func (v coverage) owner(m Mount) (owner string) {
	var best Mount
	for _, name := range slices.Sorted(maps.Keys(v.Services)) {
		if !v.Services[name].Backup.OfFiles() {
			continue
		}
		for _, outer := range v.BackedUpStorage(name) {
			larger := !v.byName && outer.Contains(best) && !best.Contains(outer)
			if outer.Contains(m) && (owner == "" || larger) && v.sameCopy(name, m) {
				owner = name
				best = outer
			}
		}
	}
	return owner
}

// BackedUpBy returns the service whose file backups include what a service has in mount m, or ""
// if there is none. If there are several, it returns the one that a recovery restores first.
func (c Cluster) BackedUpBy(service string, m Mount) string { return c.coverageOf(service).owner(m) }

// Unprotected names the volumes and directories of a service that are in no backup. A dump
// command covers the storage that x-backup selects, and any other dump all storage of its database.
func (s Spec) Unprotected(service string) (places []string) {
	return s.coverageOf(service).unprotected()
}

// Unprotected is Spec.Unprotected, but also names storage of which only another host's copy is backed up.
func (c Cluster) Unprotected(service string) []string { return c.coverageOf(service).unprotected() }

func (v coverage) unprotected() (places []string) {
	def := v.Services[v.service]
	dumps := def.Backup.OfDatabase()
	onlyDumped := dumps && !def.Backup.SwapsStorage()
	stateless := !def.Stateful && !def.OneHost
	if onlyDumped || stateless {
		return nil
	}
	for _, m := range v.lastingData(v.service) {
		dumped := dumps && (isSettings(m) || m.Within(v.BackedUpStorage(v.service)))
		if !dumped && v.owner(m) == "" {
			places = append(places, m.Place())
		}
	}
	return places
}

func (v coverage) shared() bool {
	data := v.lastingData(v.service)
	return v.Services[v.service].Backup == nil && len(data) > 0 && !slices.ContainsFunc(data, func(m Mount) bool { return v.owner(m) == "" })
}

// BackupOwners returns the other services whose backups hold data of a service.
func (s Spec) BackupOwners(service string) (owners []string) { return s.coverageOf(service).owners() }

func (v coverage) owners() (owners []string) {
	for _, m := range v.lastingData(v.service) {
		if owner := v.owner(m); owner != "" && owner != v.service && !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
	}
	return owners
}

// ExposureOf returns why the data of a service could not be recovered after the
// loss of its host. It returns "" if it could, or if the service has no data.
func (s Spec) ExposureOf(service string) Exposure { return s.coverageOf(service).exposure() }

// ExposureOf is Spec.ExposureOf, but does not count the backups of a copy on another host.
func (c Cluster) ExposureOf(service string) Exposure { return c.coverageOf(service).exposure() }

func (v coverage) exposure() Exposure {
	switch def := v.Services[v.service]; {
	case !def.HasHome() || len(v.DataOf(v.service)) == 0:
		return ""
	case !def.Stateful && !def.OneHost:
		return ExposureWritableFile
	case v.shared():
		return v.sharedExposure()
	case def.Backup == nil:
		return ExposureNoBackup
	case len(v.unprotected()) > 0:
		return ExposurePartialBackup
	default:
		return v.targetExposure(def.Backup)
	}
}

// sharedExposure returns the exposure of a service whose data is in other services' backups.
func (v coverage) sharedExposure() Exposure {
	for _, owner := range v.owners() {
		if e := v.targetExposure(v.Services[owner].Backup); e != "" {
			return e
		}
	}
	return ""
}

// RecoversAfter returns the services of a lost host that must be recovered before the
// given one, because their backups hold storage that it mounts. Services that would wait
// for each other do not wait.
func (c Cluster) RecoversAfter(service string) []string {
	c = c.For(service)
	return slices.DeleteFunc(c.coverageOf(service).owners(), func(owner string) bool {
		awaited := c.AwaitsRebuild(owner) || (c.isLost(c.HomeOf(c.Spec.Services[owner])) && c.Recoverable(owner))
		return !awaited || c.Spec.needsBackupOf(owner, service)
	})
}

// needsBackupOf reports whether a service depends on the backups of owner, directly or
// through other services.
func (s Spec) needsBackupOf(service, owner string) bool {
	found := []string{service}
	for n := 0; n < len(found); n++ {
		for _, next := range s.BackupOwners(found[n]) {
			if !slices.Contains(found, next) {
				found = append(found, next)
			}
		}
	}
	return slices.Contains(found[1:], owner)
}

// RecoverableByOwners reports whether all data of a service comes back with the recovery
// of other services.
func (c Cluster) RecoverableByOwners(service string) bool {
	c = c.For(service)
	v := c.recoveryCoverageOf(service)
	return v.shared() && !slices.ContainsFunc(v.owners(), func(owner string) bool {
		home, known := c.Hosts.Get(c.HomeOf(c.Spec.Services[owner]))
		return !known || (home.IsLost() && !c.Recoverable(owner))
	})
}
