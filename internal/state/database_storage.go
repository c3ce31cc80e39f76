package state

import (
	"path"
	"slices"
)

// DatabaseStorage returns the local mounts that hold the data directory of a database. It
// returns nil if the service is no database, or if it is unclear which mounts those are.
func (s Spec) DatabaseStorage(service string) (all []Mount) {
	def := s.Services[service]
	if dumped := s.BackedUpStorage(service); def.Backup.OfDatabase() && len(dumped) == 1 {
		return dumped
	}
	found := false
	for _, dir := range append(def.dataDirectories(), "/data/db", "/bitnami/mongodb") {
		var innermost Mount
		for _, m := range def.Container.Mounts {
			if within(dir, m.Target) && len(m.Target) > len(innermost.Target) {
				innermost = m
			}
		}
		// Many applications mount /data, which is no sign of a database in /data/db.
		if innermost.Target == "" || (!def.isDatabase() && path.Clean(innermost.Target) == "/data") {
			continue
		}
		if found = true; slices.Contains(s.DataOf(service), innermost) && !slices.Contains(all, innermost) {
			all = append(all, innermost)
		}
	}
	if only := slices.DeleteFunc(s.lastingData(service), isSettings); !found && def.isDatabase() && len(only) == 1 {
		return only
	}
	return all
}

// DataDirectory returns the PostgreSQL data directory that the compose file selects.
func (s Service) DataDirectory() string { return dataSetting(s) }
