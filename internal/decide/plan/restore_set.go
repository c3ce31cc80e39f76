package plan

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// stopPatience is how long a set waits for an instance to stop, in addition to that instance's timeouts.
const stopPatience = 2 * time.Minute

// SetParts returns the backups that the restore of a set in the view's project loads. Any error is a *Refusal.
func SetParts(c state.Cluster, set state.BackupSet) (parts []state.Restore, err error) {
	for _, next := range set.Backups {
		// Of two services with the same files, the later one is left out.
		isRedundant := slices.ContainsFunc(set.Backups, func(other state.Restore) bool {
			isFirst := next.Service < other.Service && hasFilesOf(c.Spec, next.Service, other.Service)
			return other != next && !isFirst && hasFilesOf(c.Spec, other.Service, next.Service)
		})
		if !isRedundant {
			parts = append(parts, next)
		}
	}
	return parts, canRestoreTogether(c, parts)
}

// hasFilesOf reports whether the backups of a service have all the files that those of another one have.
func hasFilesOf(spec state.Spec, service, other string) bool {
	isLacking := func(m state.Mount) bool {
		return !slices.ContainsFunc(spec.BackedUpStorage(service), func(own state.Mount) bool { return own.Contains(m) })
	}
	return spec.BackupOf(service).OfFiles() && spec.BackupOf(other).OfFiles() && !slices.ContainsFunc(spec.BackedUpStorage(other), isLacking)
}

// canRestoreTogether returns a *Refusal if restores cannot be swapped in at once.
func canRestoreTogether(c state.Cluster, parts []state.Restore) error {
	var stores []string
	for _, next := range parts {
		for _, earlier := range stores {
			if collide(c.Spec, earlier, next.Service) {
				return &Refusal{
					Reason: RefusalUnavailable, Message: fmt.Sprintf("%s and %s cannot be restored at once, because they share storage or a server", earlier, next.Service),
					Hint: "restore one service at a time, files first: supervisord backup restore SERVICE --at latest",
				}
			}
		}
		stores = append(stores, next.Service)
	}
	for i := range owned(c, c.Instances) {
		if i.IsAdopted() && c.IsWriter(i.Service, stores) {
			return &Refusal{Reason: RefusalUnavailable, Message: i.Name + " still runs in a container that docker compose created", Hint: "replace it first: supervisord adopt finish"}
		}
	}
	return nil
}

// collide reports whether the swap of one store would take away the copy of another, or use its name.
func collide(spec state.Spec, a, b string) bool {
	one, isExternal := spec.ExternalDatabase(a)
	other, _ := spec.ExternalDatabase(b)
	overlaps := func(m state.Mount) bool { return slices.ContainsFunc(restoredStorage(spec, b), m.Overlaps) }
	return (isExternal && one.Address == other.Address) || slices.ContainsFunc(restoredStorage(spec, a), overlaps)
}

// restoreSets stops the writers of each set whose copies are loaded, and commits its swaps once they are gone.
func restoreSets(d *draft) {
	for t := range owned(d.Cluster, d.Cluster.Tasks) {
		// A rollback first changes the revision.
		isDue := !t.ForRollback || slices.Contains(d.Cluster.Rollout.Restores, state.Restore{Service: t.Service, Backup: t.Backup})
		if !d.Cluster.IsSetLoaded(t) || t.Service != t.Set[0] || t.Committed || !isDue {
			continue
		}
		if why := defeatsSet(d, t); why != "" {
			giveUpSet(d, t, why)
		} else if t.StopsWriters() {
			commitSet(d, t)
		} else if why := delaysSet(d.Cluster, t); why != "" {
			d.pend(t.Service, "the restore is waiting: "+why)
		} else if d.do(state.StopWriters{Task: t.ID, Service: t.Service}, "its copies are ready") {
			t, _ = d.Cluster.Tasks.Get(t.Service)
			commitSet(d, t)
		}
	}
}

// defeatsSet returns why a store of a loaded set cannot be swapped, or "".
func defeatsSet(d *draft, t state.Task) string {
	c := d.Cluster
	for _, part := range c.PartsOf(t) {
		_, isDefined := c.Spec.Services[part.Service]
		if _, isExternal := c.Spec.ExternalDatabase(part.Service); !isDefined && !isExternal {
			return part.Service + " was removed"
		}
		// Stopped writers must not wait, and another attempt can replace a broken server.
		why := delaysPart(c, part)
		if why != "" && (t.StopsWriters() || (part.InServer && CannotServe(c, part.Service, d.Now)) || d.elapsed(part.Loaded, loadPatience)) {
			return why
		}
	}
	return ""
}

// delaysPart returns why the copy of a store cannot be swapped in now, or "".
func delaysPart(c state.Cluster, part state.Task) string {
	if _, isLive := c.LiveHost(part.Host); !isLive {
		return "host " + part.Host + " is lost"
	}
	if part.InServer && ServingHost(c, part.Service) == "" {
		return "no instance of " + part.Service + " is ready"
	}
	return ""
}

// delaysSet returns what would prolong the interruption if the writers of a set stopped now, or "".
func delaysSet(c state.Cluster, t state.Task) (why string) {
	for _, i := range c.WritersOf(t) {
		if i.Role == state.RoleJob && i.Active() {
			return i.Name + " is still running" + abortHint(c, i)
		}
	}
	for _, part := range c.PartsOf(t) {
		why = cmp.Or(why, delaysPart(c, part))
	}
	return why
}

// giveUpSet lets the writers of a set run on the live data again.
func giveUpSet(d *draft, t state.Task, why string) {
	d.do(state.FinishTask{ID: t.ID, Service: t.Service, Error: why + ", so nothing was changed"}, "its writers must run")
}

// commitSet commits the swaps once the writers have stopped, unless that takes too long.
func commitSet(d *draft, t state.Task) {
	c := d.Cluster
	left := c.WritersOf(t)
	for _, i := range left {
		s := definitionOf(c, i)
		if d.elapsed(t.WritersStopped, stopPatience+s.Drain+s.GracePeriod()+state.PreStopTimeout(s)) {
			giveUpSet(d, t, i.Name+" has not stopped")
			return
		}
		if !c.IsWriter(i.Service, t.Set) && (i.Active() || i.Phase == state.Parked) {
			d.do(state.Drain{ID: i.ID, Why: "it must not write to the restored data"}, "data is restored")
		}
	}
	if len(left) > 0 {
		return
	}
	if err := d.try(state.CommitSwap{Task: t.ID, Service: t.Service}, "its writers have stopped"); err != nil {
		giveUpSet(d, t, err.Error())
	}
}

// awaitsSet returns why no job starts although the writers still run, or "". A frequent job could delay a set forever.
func awaitsSet(c state.Cluster, _ state.Service) string {
	for t := range owned(c, c.Tasks) {
		if c.IsSetLoaded(t) {
			return "the project's data is about to be restored"
		}
	}
	return ""
}
