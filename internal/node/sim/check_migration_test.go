package sim

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file checks migrations, and what a silent host runs. The methods need the guard.
//
//   - migration-finishes: no agent stops a migration, unless an operator has given it up.
//   - migration-runs-once: no two runs of a job overlap, and no migration runs again for its release.
//   - database-stays-during-migration: only an operator's stop takes the database away.
//   - schema-matches: a release is healthy only if the migration that its services need has run.
//   - returned-instance-used: an instance that has kept working on a lost host is not removed while
//     its service is short of instances.

func isMigration(s state.Service) bool { return s.Once() && !s.Scheduled() }

// isAbandoned reports whether an operator has given up the run of a job, with the job, its project or its host.
func (w *world) isAbandoned(b *box) bool {
	i, known := w.latest.Instances.Get(b.instance)
	placed := w.placed[b.instance].at
	return !known || i.Reason == evictionReason || isRemoved(w.latest, i.Service) || !w.stoppedAt[i.Service].Before(placed) ||
		w.machines[b.host].givenUpAt.After(placed)
}

// checkStop checks a running container that an agent is about to stop.
func (w *world) checkStop(b *box) {
	i, _ := w.latest.Instances.Get(b.instance)
	if b.stopping {
		return
	}
	if isMigration(b.definition) && i.Role == state.RoleJob && !w.isAbandoned(b) {
		w.fail("migration-finishes", "%s is stopped after %s: %s", b.instance, time.Since(b.startedAt).Round(time.Second), i.Reason)
	}
	if b.missed && b.answers() && b.hungAt.IsZero() && i.Phase == state.Failed {
		w.fail("returned-instance-used", "%s works and is stopped, although %s has had too few instances since its host was lost", i.ID, i.Service)
	}
}

// checkJobStart checks the run of a job that has just started.
func (w *world) checkJobStart(b *box) {
	s, facts := b.definition, w.placed[b.instance]
	for _, other := range w.boxes {
		// A run that was given up on a lost host cannot be waited for.
		i, known := w.latest.Instances.Get(other.instance)
		awaitable := known && (i.Active() || w.machines[other.host].awayAt.Before(other.startedAt))
		if other != b && other.running && other.definition.Name == s.Name && (awaitable || (isMigration(s) && !w.isAbandoned(other))) {
			w.fail("migration-runs-once", "%s starts while %s runs", b.instance, other.instance)
		}
	}
	run := w.completed[s.Name]
	// The result of a run is lost with a host that never reports it.
	if isMigration(s) && run.host != nil && !run.rerun && run.hash == s.Hash && run.revision == facts.revision &&
		w.machines[run.host].givenUpAt.Before(run.at) && w.stoppedAt[s.Name].Before(run.at) {
		w.fail("migration-runs-once", "%s runs again for revision %d", b.instance, facts.revision)
	}
}

// checkDatabases checks that a command takes no working database away from a running migration.
func (w *world) checkDatabases(before, after state.Cluster) {
	for _, b := range w.boxes {
		if job, _ := after.Instances.Get(b.instance); !b.running || !isMigration(b.definition) || !job.Active() {
			continue
		}
		for _, d := range b.definition.DependsOn {
			was, _ := before.PrimaryOf(d.Service)
			is, _ := after.Instances.Get(was.ID)
			if !w.works(was) || is.Phase != state.Draining || w.definitionOf(was).Database == nil {
				continue
			}
			if s, kept := after.Service(d.Service); kept && wanted(after, s) > 0 && was.Unhealthy == "" && !w.isAbandoned(b) {
				w.fail("database-stays-during-migration", "%s is stopped while %s runs: %s", was.ID, b.instance, is.Reason)
			}
		}
	}
}

// checkSchema checks a release that has become healthy.
func (w *world) checkSchema(c state.Cluster) {
	for _, s := range c.Spec.Services {
		for _, d := range s.DependsOn {
			job := c.Spec.Services[d.Service]
			// An operator who stops a migration leaves the services as they were.
			if good, _ := lastGood(c, s.Name); good.Hash == s.Hash && isStopped(c, job.Name) {
				continue
			}
			if d.Completed && isMigration(job) && w.count(c, s).current > 0 && !w.migrated[schemaOf(job)] {
				w.fail("schema-matches", "revision %d is healthy, and %s runs without the migration of %s", c.Spec.Revision, s.Name, job.Container.Image)
			}
		}
	}
}

// schema identifies the changes that one version of a migration makes.
type schema struct{ job, image string }

func schemaOf(job state.Service) schema { return schema{job.Name, job.Container.Image} }

// silentMigration returns a migration whose outcome is unknown because its host is away, or "".
func (w *world) silentMigration(c state.Cluster) string {
	for i := range c.Instances.Values() {
		if i.Role == state.RoleJob && i.Active() && c.Owns(i.Service) && isMigration(w.definitionOf(i)) && w.machines[w.hostNamed(i.Host)].away {
			return i.ID + " is on a lost host"
		}
	}
	return ""
}

// followShortages marks the instances of a host that has been lost, for as long as their service
// would be better off with them.
func (w *world) followShortages(before, after state.Cluster, cmd state.Command) {
	lost, _ := cmd.(state.LoseHost)
	for _, b := range w.boxes {
		if !b.missed && b.host.name != lost.Name {
			continue
		}
		i, _ := before.Instances.Get(b.instance)
		c := after.For(i.Service)
		s := c.Spec.Services[i.Service]
		h, _ := c.Hosts.Get(i.Host)
		hasSidecar := slices.ContainsFunc(w.scenario.project.services(), func(name string) bool { return serviceIn(c, name).SidecarOf() != "" })
		_, against := s.Placement.Against(h)
		replaceable := i.Role == state.RoleServing && i.Revision == s.Hash && !c.Updating(s.Name) && !isVacated(c, s.Name) &&
			!s.Update.StopFirst && !s.HasHome() && !hasSidecar && !h.Draining && !against && !c.MaySleep(s.Name)
		short := c.Working(s.Name) < wanted(c, s) || (s.Global && h.IsLost() && !isStopped(c, s.Name))
		b.missed = replaceable && short && (b.missed || (i.Phase == state.Ready && i.Unhealthy == "" && !i.Resizing))
	}
}
