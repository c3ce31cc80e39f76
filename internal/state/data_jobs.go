package state

import "slices"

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
