package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file estimates the disk space that a copy of a service's data takes, and finds a host that has it.

// SpareDisk maps host name to the bytes that its Docker volumes may grow before the disk's reserve is reached.
// Hosts without a measurement are omitted.
type SpareDisk map[string]int64

// Lacks reports whether a host is known to have less than n spare bytes.
func (s SpareDisk) Lacks(host string, n int64) bool {
	spare, known := s[host]
	return known && (spare < n || spare == 0)
}

// DataFootprint returns the last measured size of the data that a service's backups hold, or of all of its
// storage if they are dumps. It returns 0 if the size is unknown.
func DataFootprint(c state.Cluster, service string) int64 {
	if spec := c.For(service).Spec; spec.BackupOf(service).OfFiles() {
		return StorageFootprint(c, service, spec.BackedUpStorage(service))
	}
	return StorageFootprint(c, service, nil)
}

// StorageFootprint returns the last measured size of some of a service's storage, or of all if places is nil.
func StorageFootprint(c state.Cluster, service string, places []state.Mount) (size int64) {
	sizes := map[string]int64{}
	for s := range c.Storage.Values() {
		selected := places == nil || slices.ContainsFunc(places, func(m state.Mount) bool { return m.Source == s.Source })
		if s.Service == service && s.Size != nil && selected && c.InUse(s) {
			sizes[s.Source] = *s.Size
		}
	}
	for _, n := range sizes {
		size += n
	}
	return size
}

// LeastFootprint returns the size below which a restore of a backup is very unlikely to fit. A dump is larger
// than tables that the server compresses, and live data is larger if it has bloat.
func LeastFootprint(c state.Cluster, b state.BackupRecord) int64 {
	if live := DataFootprint(c, b.Service); live > 0 {
		return min(live, b.DumpSize) / 2
	}
	return b.DumpSize / 4
}

// needsMaxAge is how long a failed test's need counts. Another writer may have taken that test's space.
const needsMaxAge = 7 * 24 * time.Hour

// TestFootprint returns the space that a restore test of a backup is expected to take. The last test may have
// found that it needs more than the data's size.
func TestFootprint(c state.Cluster, b state.BackupRecord) int64 {
	failures := failedTests(c, b)
	if c.Time.Sub(failures.Last) > needsMaxAge {
		failures.Needs = 0
	}
	if live := DataFootprint(c, b.Service); live > 0 {
		return max(live, b.DumpSize/4, failures.Needs)
	}
	return max(b.DumpSize, failures.Needs)
}

// AfterCopies returns the space that is left once the running restore tests and the new standbys have their data.
func (s SpareDisk) AfterCopies(c state.Cluster) SpareDisk {
	left := maps.Clone(s)
	take := func(host string, size int64) {
		if spare, measured := left[host]; measured {
			left[host] = max(0, spare-size)
		}
	}
	for t := range c.Tasks.Values() {
		if t.Kind == state.TaskRestoreTest {
			b, _ := c.FindBackup(t.Backup)
			take(t.Host, TestFootprint(c, b))
		}
	}
	for p := range c.Pairs.Values() {
		// A former primary has its data already.
		if p.Standby.Host != "" && p.Standby.Stage != state.StandbyBuilt && p.Standby.Checkpoint == 0 {
			take(p.Standby.Host, DataFootprint(c, p.Service))
		}
	}
	return left
}

// TestHost returns a host with need spare bytes for the restore test of a backup: the usual one, or else the
// host with the most space that can read the backup and run its service. It returns "" if there is none.
func (s SpareDisk) TestHost(c state.Cluster, b state.BackupRecord, usual string, need int64) (host string) {
	if !s.Lacks(usual, need) {
		return usual
	}
	service, _ := c.Service(b.Service)
	_, physical := state.ParsePoint(b.ID)
	for _, h := range c.PermanentHosts() {
		_, against := service.Placement.Against(h)
		eligible := !h.IsLost() && !h.Draining && !against
		fit := eligible && b.ReadableOn(h.Name) && (!physical || c.SuitsFiles(service, usual, h.Name))
		if fit && s[h.Name] >= max(1, need) && s[h.Name] > s[host] {
			host = h.Name
		}
	}
	return host
}

// failedTests returns the failure streak of the restore tests of a backup's kind.
func failedTests(c state.Cluster, b state.BackupRecord) state.Streak {
	if _, physical := state.ParsePoint(b.ID); physical {
		a, _ := c.Archives.Get(b.Service)
		return a.Test
	}
	line, _ := c.BackupLines.Get(b.Service)
	return line.RestoreTest
}

// TestedBackup returns the backups that a service's scheduled restore tests would restore now: the newest one, and
// the end of its continuous backup.
func TestedBackup(c state.Cluster, service string) (all []state.BackupRecord) {
	policy := c.For(service).Spec.BackupOf(service)
	if policy == nil || policy.Verify == "" {
		return nil
	}
	for b := range c.BackupsOf(service) {
		if !b.Unavailable() {
			all = append(all[:0], b)
		}
	}
	if policy.Continuous != nil {
		if b, ok := c.FindBackup(state.Point{Service: service}.ID()); ok {
			all = append(all, b)
		}
	}
	return all
}
