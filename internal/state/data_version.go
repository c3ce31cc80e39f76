package state

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// The state records which migrations the data of each service has. A backup copies that record, and a
// restore copies it back.

// AppliedMigration is the last definition of a job that has completed on some data.
type AppliedMigration struct {
	Hash string `json:"hash"`
	// Revision is the revision that deployed the definition.
	Revision uint64 `json:"revision"`
}

// DataVersion describes the migrations that some data has.
type DataVersion struct {
	// Migrations is keyed by job.
	Migrations map[string]AppliedMigration `json:"migrations,omitempty"`
	// Unknown is set if the data may also have the migrations of other jobs.
	Unknown bool `json:"unknown,omitempty"`
}

// has reports whether the data has a migration, or a later one of the same job.
func (v DataVersion) has(job string, m AppliedMigration) bool {
	applied, ok := v.Migrations[job]
	return ok && (applied.Hash == m.Hash || applied.Revision >= m.Revision)
}

// shared returns the migrations that both versions have.
func (v DataVersion) shared(other DataVersion) DataVersion {
	both := DataVersion{Unknown: v.Unknown || other.Unknown}
	for job, m := range v.Migrations {
		if other.has(job, m) {
			both = both.with(job, m)
		} else if earlier, ok := other.Migrations[job]; ok {
			both = both.with(job, earlier)
		}
	}
	return both
}

func (v DataVersion) with(job string, m AppliedMigration) DataVersion {
	all := map[string]AppliedMigration{}
	maps.Copy(all, v.Migrations)
	all[job] = m
	v.Migrations = all
	return v
}

// DataChange is the version that a migration or a restore has given the data of a service.
type DataChange struct {
	DataVersion
	At    time.Time `json:"at,omitzero"`
	Index uint64    `json:"index,omitempty"`
}

// DataHistory holds the recent versions of a service's live data.
type DataHistory struct {
	// Changes is ordered from oldest to newest, and is never empty.
	Changes []DataChange `json:"changes"`
	// Restored is when the data was last replaced, or zero. Backup is its source, or "" if it started empty.
	Restored time.Time `json:"restored,omitzero"`
	Backup   string    `json:"backup,omitempty"`
	// Behind is set from a restore until the data is found to have the active revision's migrations.
	Behind bool `json:"behind,omitempty"`
}

// maxDataChanges limits DataHistory.Changes. An earlier point in time has an unknown version.
const maxDataChanges = 30

func (h DataHistory) current() DataVersion { return h.Changes[len(h.Changes)-1].DataVersion }

// last returns the newest version whose change matches.
func (h DataHistory) last(matches func(DataChange) bool) DataVersion {
	for _, change := range slices.Backward(h.Changes) {
		if matches(change) {
			return change.DataVersion
		}
	}
	return DataVersion{Unknown: true}
}

// historyOf returns the history of a service's data. Without a record, as after an upgrade, the
// history starts with the last release whose jobs have completed.
func (c Cluster) historyOf(service string) DataHistory {
	if h, recorded := c.DataHistories.Get(service); recorded {
		return h
	}
	var first DataChange
	for r := range c.Releases.Values() {
		if r.Migration == "" && r.Revision == c.Spec.Revision {
			r.Migration = c.migrationOf(r)
		}
		if r.Migration == MigrationDone || (r.Migration == "" && r.State == ReleaseHealthy) {
			first = DataChange{DataVersion: c.neededBy(r.Spec, service), At: laterOf(r.At, r.Ended)}
		}
	}
	return DataHistory{Changes: []DataChange{first}}
}

// neededBy returns the migrations that a revision expects in the data of a service.
func (c Cluster) neededBy(spec Spec, service string) (needed DataVersion) {
	for job, hash := range spec.migrations() {
		if spec.Prepares(job, service) {
			needed = needed.with(job, AppliedMigration{Hash: hash, Revision: c.deployedBy(spec.Revision, job, hash)})
		}
	}
	return needed
}

// deployedBy returns the revision that deployed the definition that a job has in a given revision. Neither a
// rollback nor a release that leaves the job unchanged makes its migration later than those that have run since.
func (c Cluster) deployedBy(revision uint64, job, hash string) uint64 {
	for {
		r, _ := c.Releases.Get(ReleaseKey(revision))
		previous, retained := c.Releases.Get(ReleaseKey(revision - 1))
		switch {
		case r.JobsSince[job] != 0:
			return r.JobsSince[job]
		case r.Back != 0:
			revision = r.Back
		case retained && previous.Spec.migrations()[job] == hash && c.Supports(stateformat.UnchangedJobs):
			revision--
		default:
			return revision
		}
	}
}

// jobsSince returns Release.JobsSince for a release that is about to be stored.
func (c Cluster) jobsSince(r Release) map[string]uint64 {
	migrations := r.Spec.migrations()
	if len(migrations) == 0 || !c.Supports(stateformat.JobsSince) {
		return nil
	}
	c.Releases = c.Releases.Put(ReleaseKey(r.Revision), r)
	target, _ := c.Releases.Get(ReleaseKey(r.Back))
	since := map[string]uint64{}
	for job, hash := range migrations {
		from := r.Revision
		if stays := r.Back != 0 && target.Spec.migrations()[job] != hash; stays {
			from--
		}
		since[job] = c.deployedBy(from, job, hash)
	}
	return since
}

// forgetJobsSince clears Release.JobsSince for a host that cannot store it, because all hosts must date migrations alike.
func (ch *change) forgetJobsSince() {
	ch.eachProject(func() {
		for r := range ch.Releases.Values() {
			if r.JobsSince != nil {
				ch.amend(r.Revision, func(r *Release) { r.JobsSince = nil })
			}
		}
	})
}

// JobsLackedBy returns the sorted jobs of a revision that are not known to have run on a version of a service's data.
func (c Cluster) JobsLackedBy(v DataVersion, spec Spec, service string) (jobs []string) {
	for job, m := range c.neededBy(spec, service).Migrations {
		if !v.has(job, m) {
			jobs = append(jobs, job)
		}
	}
	slices.Sort(jobs)
	return jobs
}

// MissingMigrations describes restored data that the active revision may be unable to use.
type MissingMigrations struct {
	Service string `json:"service"`
	Project string `json:"project,omitempty"`
	// Jobs lists the jobs that have not run on the data and are not due, each after those that it depends on.
	Jobs []string `json:"jobs"`
	// Unknown is set if the backup has no record of its migrations, so the jobs may have run.
	Unknown bool `json:"unknown,omitempty"`
	// Revision is the newest healthy revision whose migrations the data has, or 0 if none is retained.
	Revision uint64 `json:"revision,omitempty"`
}

// MissingMigrationsOf returns what the restored data of a service lacks, or nil.
func (c Cluster) MissingMigrationsOf(service string) *MissingMigrations {
	h, _ := c.DataHistories.Get(service)
	if !h.Behind {
		return nil
	}
	c = c.For(service)
	v := h.current()
	missing := &MissingMigrations{Service: service, Project: c.Scope(), Unknown: v.Unknown}
	missing.Jobs = slices.DeleteFunc(c.JobsLackedBy(v, c.Spec, service), c.isDue)
	if len(missing.Jobs) == 0 {
		return nil
	}
	slices.SortStableFunc(missing.Jobs, func(a, b string) int { return len(c.Spec.requiredBy(a)) - len(c.Spec.requiredBy(b)) })
	if !v.Unknown {
		missing.Revision = c.RevisionFor(v, service)
	}
	return missing
}

// RevisionFor returns the newest healthy revision whose migrations a version of a service's data has, or 0.
func (c Cluster) RevisionFor(v DataVersion, service string) (revision uint64) {
	for r := range c.Releases.Values() {
		if r.State == ReleaseHealthy && r.Spec.BackupOf(service) != nil && len(c.JobsLackedBy(v, r.Spec, service)) == 0 {
			revision = r.Revision
		}
	}
	return revision
}

// isDue reports whether a job is running its own command, or is about to.
func (c Cluster) isDue(job string) bool {
	run, _ := c.Jobs.Get(job)
	scale, _ := c.Scales.Get(job)
	// Docker Compose has run the jobs of adopted containers, so they wait for the end of the adoption.
	for t := range c.Adoptions.Values() {
		if t.State == AdoptionAdopted && c.Scope() == "" && !run.Due.After(t.Since) {
			return false
		}
	}
	held := c.Rollout.Paused && !c.Rebuild.Active() && !run.Due.After(c.Rollout.Began)
	return run.State == "" && len(run.Args) == 0 && scale.Desired > 0 && !scale.Stopped() && !held
}

// restoredWithout reports whether a restore is known to have left data without a migration of a revision.
func (c Cluster) restoredWithout(spec Spec) bool {
	for service, h := range c.DataHistories.All() {
		if v := h.current(); !h.Restored.IsZero() && !v.Unknown && len(c.JobsLackedBy(v, spec, service)) > 0 {
			return true
		}
	}
	return false
}
