package sim

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file checks that the work on data ends, and finds the legitimate reasons for waiting.

// obstacle returns a reason in the service's data why it has no instance, or "".
func (d *dataModel) obstacle(c state.Cluster, service string) string {
	if t, vacated := state.Vacated(c, service); vacated {
		return fmt.Sprintf("a %s of %s is in progress", t.Kind, t.Service)
	}
	if c.LeftBehind(service) {
		return "a recovery has left it behind"
	}
	if p, _ := c.Pairs.Get(service); p.Switch.Phase != "" {
		return "its primary is being switched"
	}
	if awaitsUnreadableBackup(c, service) {
		return "its rollback needs a backup that only another host has"
	}
	defer d.lock()()
	s := serviceIn(c, service)
	for _, h := range d.hosts {
		for _, m := range storageMounts(s.Container.Mounts) {
			if h.unmounted.overlaps(pathOf(m)) {
				return m.Place() + " is missing"
			}
		}
		// The invariants of storage judge how the data has left the host.
		for _, v := range c.ExpectedStorage(h.name) {
			if v.Missing != "" && c.For(service).Spec.Needs(s, v.Mount()) && h.local.contents(pathOf(v.Mount())).count() == 0 {
				return v.Mount().Place() + " has lost its data"
			}
		}
	}
	return ""
}

// awaitsUnreadableBackup reports whether a rollback has to restore a local backup of a service that
// has no home and has since changed hosts.
func awaitsUnreadableBackup(c state.Cluster, service string) bool {
	return c.HomeOf(serviceIn(c, service)) == "" && slices.ContainsFunc(c.Rollout.Restores, func(r state.Restore) bool {
		b, _ := c.FindBackup(r.Backup)
		return r.Service == service && !b.ReadableOn(plan.DataHost(c, service))
	})
}

// taskLimit is how long a task, a switch or a due backup may take once all faults have ended. It
// covers the grace period of a database.
const taskLimit = 12 * time.Minute

// unsettled keeps the run going while something is unfinished, and fails it if that does not end.
func (d *dataModel) unsettled(c state.Cluster) string {
	what, calmSince := d.unfinished(c), time.Time{}
	d.w.locked(func() { calmSince = laterOf(d.w.calmSince, d.w.idleUntil) })
	defer d.lock()()
	if what != d.waitingFor {
		d.waitingFor, d.waitingSince = what, time.Now()
	}
	if what != "" && time.Since(laterOf(d.waitingSince, calmSince)) > taskLimit {
		d.fail("task-ends", "for %s, %s", taskLimit, what)
		return ""
	}
	return what
}

// unfinished returns a task, backup, switch or standby that has not ended and does not name what it
// waits for, or "".
func (d *dataModel) unfinished(c state.Cluster) string {
	// Scheduled tasks keep coming, so recent ones do not count.
	const recent = 10 * time.Second
	for t := range c.Tasks.Values() {
		// A swap waits for its lost host.
		if h, _ := c.Hosts.Get(t.Host); (t.By != "schedule" || time.Since(t.Began) > recent) && !(t.Irrevocable() && h.IsLost()) {
			return fmt.Sprintf("the %s %s has not ended", t.Kind, t.ID)
		}
	}
	for line := range c.BackupLines.Values() {
		_, busy := c.Tasks.Get(line.Service)
		if line.Next.IsZero() || time.Since(line.Next) < recent || busy || c.For(line.Service).Spec.BackupOf(line.Service) == nil {
			continue
		}
		if n := d.w.node(); n != nil && n.Leader.Round().Pending[line.Service] == "" {
			return "a backup of " + line.Service + " is overdue"
		}
	}
	for _, r := range c.Rollout.Restores {
		silent := ""
		// The restores run in order, so one that cannot start holds up the others.
		if home, _ := c.Hosts.Get(c.HomeOf(serviceIn(c, r.Service))); home.IsLost() || awaitsUnreadableBackup(c, r.Service) {
			break
		}
		if d.w.locked(func() { silent = d.w.silentMigration(c) }); c.Rollout.Active() && c.Working(r.Service) > 0 && silent == "" {
			return "the rollback has not restored " + r.Backup
		}
	}
	return cmp.Or(unfinishedPair(c), staleArchive(c), d.unreplacedBackup(c))
}
