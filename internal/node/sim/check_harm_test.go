package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// This file detects the known and former defects that need more than a branch in another check. The methods of
// world need the guard.

// noteUntried records the definitions that a healthy release has not run.
func (w *world) noteUntried(c state.Cluster) {
	for _, name := range c.Rollout.Services {
		w.untried[[2]string{name, c.Spec.Services[name].Hash}] = isStopped(c, name)
	}
}

// checkRollbackTarget checks that an automatic rollback returns to no broken definition that was never tried.
func (w *world) checkRollbackTarget(before, after state.Cluster, cmd state.Command) {
	if back, _ := cmd.(state.RollBack); !back.Failed || after.Spec.Revision == before.Spec.Revision {
		return
	}
	for _, name := range after.Rollout.Services {
		s := after.Spec.Services[name]
		if w.untried[[2]string{name, s.Hash}] && !staysUp(s) && wanted(after, s) > 0 {
			w.fail("rollback-to-untried-definition", "%s returns to %s, which was released while it was stopped", name, s.Container.Image)
		}
	}
}

// checkUnseenCrashes checks that a Docker outage hides no crash from a release that has become healthy.
func (w *world) checkUnseenCrashes(c state.Cluster) {
	for _, name := range c.Rollout.Services {
		for i := range c.Replicas(name) {
			b := w.boxes[i.ID]
			if b == nil || b.running || i.Phase != state.Ready {
				continue
			}
			if !w.machines[b.host].away && time.Now().UnixNano() < b.host.engineBack.Load() {
				w.fail("docker-outage-hides-crash", "revision %d is healthy, and %s has exited", c.Spec.Revision, i.ID)
			}
		}
	}
}

// checkHalfRollback checks that a rollback with data that is stuck before a restore has replaced no code.
// The server that loads a backup is the exception, because the replaced one may be unable to start.
func (w *world) checkHalfRollback(c state.Cluster) {
	stuck := c.Rollout.Paused || c.Rollout.Stalled
	if !stuck || len(c.Rollout.Restores) == 0 {
		return
	}
	for _, name := range c.Rollout.Services {
		if name == c.Rollout.Restores[0].Service && c.Spec.BackupOf(name).OfDatabase() {
			continue
		}
		for i := range c.Replicas(name) {
			if i.Revision == c.Spec.Services[name].Hash && w.placed[i.ID].revision == c.Spec.Revision {
				w.fail("rollback-without-its-data", "%s has the earlier code, and %s is not restored", i.ID, c.Rollout.Restores[0].Backup)
			}
		}
	}
}

// checkSilentDaemons checks that no nginx leaves a site without servers while an instance on a lost host could serve.
func (w *world) checkSilentDaemons(c state.Cluster) {
	for i := range c.Instances.Values() {
		b := w.boxes[i.ID]
		if !c.OnLostHost(i) || !b.answers() || w.machines[b.host].away {
			continue
		}
		s := serviceIn(c, i.Service)
		if b.served == 0 || wanted(c, s) == 0 || c.HoldsRequests(s.Name) {
			continue
		}
		// These must not serve: they were on their way out, or their code or data has been replaced.
		if i.Phase != state.Ready && (!i.Reusable || i.Revision != s.Hash) {
			continue
		}
		for _, h := range w.hosts {
			if w.net.broken(h, b.host) || w.net.broken(b.host, h) {
				continue
			}
			// A host notices the end of a partition with its next dial.
			const redial = 3 * time.Second
			changed := laterOf(w.machines[h].awayAt, w.machines[b.host].awayAt)
			if time.Since(laterOf(changed, w.linkChanged)) < redial {
				continue
			}
			for _, site := range h.balance.Config().Sites {
				if site.Service == i.Service && len(site.Servers) == 0 && !w.machines[h].away {
					w.fail("silent-daemon-takes-site-down", "nginx on %s has no server for %s, although %s responds", h.name, i.Service, i.ID)
				}
			}
		}
	}
}

// checkRestoredSchema checks that a migration that a restore or a recovery has undone is due again, or that a
// problem names the command that runs it. The caller must hold the model's lock.
func (d *dataModel) checkRestoredSchema(result state.TaskResult) {
	b, exists := d.backups.stored[result.Backup]
	if result.Error != "" || !exists {
		return
	}
	invariant := "restore-undoes-migration"
	if result.Kind == state.TaskRecover {
		invariant = "recovery-undoes-migration"
	}
	for name, job := range d.cluster.For(result.Service).Spec.Services {
		if !isMigration(job) || !d.cluster.Completed(name) {
			continue
		}
		changes := d.changesBy(job, result.Service)
		// The model records no write for a run that starts before its database is routed. If such a run has
		// succeeded before the backup, the write of a later run of the same image is no new migration.
		if changes.count() == 0 || (b.schemas[schemaOf(job)] && d.ranUnrecorded[job.Container.Image]) {
			continue
		}
		if changes.intersect(b.contents()).count() == 0 && !advisesRun(d.cluster) {
			d.fail(invariant, "%s lacks the changes of %s, which counts as completed", result.Backup, job.Container.Image)
		}
	}
}

// checkFailedRestore checks that a task has not both replaced a database and failed, in either order. The
// caller must hold the model's lock.
func (d *dataModel) checkFailedRestore(id string) {
	if result, _ := d.cluster.TaskResultOf(id); result.Error != "" && d.backups.loaded[id] {
		d.fail("failed-restore-replaces-data", "%s has replaced the data, and is reported as failed: %s", id, result.Error)
	}
}

// changesBy returns the writes of a migration to the data of a service.
func (d *dataModel) changesBy(job state.Service, service string) (all writeSet) {
	for n, w := range d.writes {
		if w.service == service && w.migration == job.Container.Image {
			all = all.with(n)
		}
	}
	return all
}

// advisesRun reports whether a problem names the command run-job.
func advisesRun(c state.Cluster) bool {
	found := problems.Find(problems.View{Now: c.Time, Cluster: c, Connected: true})
	return slices.ContainsFunc(found, func(p problems.Problem) bool { return strings.Contains(fmt.Sprint(p), "run-job") })
}

// checkDefaultBackup checks that a rollback with data and without a revision does not pass over a much newer
// backup from before the last deploy. The caller must hold no lock.
func (d *dataModel) checkDefaultBackup(c state.Cluster, chosen state.BackupRecord) {
	var deployed time.Time
	d.w.locked(func() { deployed = d.w.of(c).deployed })
	from := d.takenAt(chosen.ID)
	for other := range c.BackupsOf(chosen.Service) {
		taken := d.takenAt(other.ID)
		if !from.IsZero() && taken.Before(deployed) && taken.Sub(from) > time.Hour {
			d.w.fail("rollback-skips-newer-backup", "%s is chosen, although %s is %s newer", chosen.ID, other.ID, taken.Sub(from))
		}
	}
}

// checkSharedContents checks that an instance sees the data of other services in the storage that it
// mounts. The caller must hold the model's lock.
func (d *dataModel) checkSharedContents(k *dataContainer, i state.Instance, excused writeSet) {
	for _, c := range d.claims {
		for _, m := range k.mounts {
			if c.service == i.Service || (!m.Contains(c.mount) && !c.mount.Contains(m)) {
				continue
			}
			shared := c.writes.intersect(d.written.contents(pathOf(m))).without(excused)
			if unseen := shared.without(k.host.contents(m)); unseen.count() > 0 {
				d.fail("shared-storage", "%s mounts %s on %s and does not see %s that %s has in %s",
					i.Name, m.Place(), i.Host, d.describe(unseen), c.service, c.mount.Place())
			}
		}
	}
}
