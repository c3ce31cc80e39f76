package plan

import (
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// RestoredWith returns the other services whose data is replaced if a backup of service is
// restored in place, sorted by name.
func RestoredWith(c state.Cluster, service string) (others []string) {
	c = c.For(service)
	storage := c.Spec.BackedUpStorage(service)
	if len(storage) == 0 {
		return nil
	}
	replaced := func(m state.Mount) bool { return slices.ContainsFunc(storage, m.Overlaps) }
	for _, name := range c.Spec.StorageGroupOf(service) {
		if name != service && c.DataHostOf(name) == c.DataHostOf(service) && slices.ContainsFunc(c.Spec.WrittenBy(name), replaced) {
			others = append(others, name)
		}
	}
	return others
}

// RestoredBy returns the services that must be ready again before a restore has had its
// effect. It returns nil unless the task has replaced live data.
func RestoredBy(c state.Cluster, r state.TaskResult) (services []string) {
	into, other := strings.CutPrefix(r.To, "service:")
	notLive := r.To != "" && !other
	if r.Kind != state.TaskRestore || r.Error != "" || notLive {
		return nil
	}
	if !other {
		into = r.Service
	}
	for _, name := range sortedNames(c.For(into).Spec.Services) {
		if name == into || (c.StoppedBy(r.Task, name) && !c.Asleep(name)) {
			services = append(services, name)
		}
	}
	return services
}

// RecoveredStorage returns the mounts that the recovery of a service fills on a host, and that
// must be empty there. It omits the storage that another service has brought to that host,
// or that all hosts share.
func RecoveredStorage(c state.Cluster, service, host string) []state.Mount {
	c = c.For(service)
	dedicated := dedicatedStorage(c.Spec, service)
	return slices.DeleteFunc(c.Spec.DataOf(service), func(m state.Mount) bool {
		brought := c.SharerOf(service, m, host) != "" && !RestoresOver(c, service, m, host) && !slices.Contains(dedicated, m)
		return brought || slices.Contains(c.Spec.Services[service].SharedMounts, m.Source)
	})
}

// LeftToDatabases returns the storage that a recovery of a service's files leaves empty,
// because a database will fill it from its own backups.
func LeftToDatabases(c state.Cluster, service, host string) (storage []state.Mount) {
	c = c.For(service)
	for _, name := range c.Spec.StorageGroupOf(service) {
		home, _ := c.Hosts.Get(c.HomeOf(c.Spec.Services[name]))
		if name != service && (c.AwaitsRebuild(name) || (home.IsLost() && len(c.RecoveryBackups(name, host)) > 0)) {
			storage = append(storage, dedicatedStorage(c.Spec, name)...)
		}
	}
	return storage
}

// dedicatedStorage returns the mounts that hold nothing but what the dumps of a database restore.
func dedicatedStorage(spec state.Spec, service string) []state.Mount {
	s := spec.Services[service]
	if !s.Backup.OfDatabase() {
		return nil
	}
	return slices.DeleteFunc(spec.DatabaseStorage(service), func(m state.Mount) bool {
		// PostgreSQL and MySQL tolerate no other files in their data directories.
		exclusive := slices.Contains([]string{s.DataDirectory(), "/var/lib/mysql"}, path.Clean(m.Target))
		shared := slices.ContainsFunc(spec.StorageGroupOf(service), func(name string) bool {
			return name != service && slices.ContainsFunc(spec.DataOf(name), m.Contains)
		})
		return m.Subpath != "" || (shared && !exclusive)
	})
}
