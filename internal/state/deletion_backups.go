package state

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
)

// Expiry is a backup that the active retention does not retain. It is removed unless it has a hold.
type Expiry struct {
	ID string `json:"id"`
	// Chain is set for a base backup, which takes along the WAL that no other one needs.
	Chain string    `json:"chain,omitempty"`
	At    time.Time `json:"at"`
	// Size is the size of the archive in bytes, without any WAL.
	Size int64        `json:"size"`
	Hold DeletionHold `json:"hold,omitempty"`
	// Until is the earliest end of the hold, or zero if the hold does not end with time.
	Until time.Time `json:"until,omitzero"`
}

// Expired returns ExpiredBackups followed by ExpiredBases.
func (c Cluster) Expired(service string, now time.Time) []Expiry {
	return append(c.ExpiredBackups(service, now), c.ExpiredBases(service, now)...)
}

// ExpiredBackups returns the expired backups of a service, newest first, followed by the unavailable
// ones. Those take no place in the retention.
func (c Cluster) ExpiredBackups(service string, now time.Time) (all []Expiry) {
	var candidates, routine []backup.Kept
	var unavailable []Expiry
	for b := range c.BackupsOf(service) {
		if b.Unavailable() {
			unavailable = append(unavailable, Expiry{ID: b.ID, At: b.Began, Size: b.Size, Hold: HeldByAbsence})
			continue
		}
		whole := len(b.Missing)+len(b.Absent) == 0 && b.Damaged == ""
		kept := backup.Kept{ID: b.ID, At: b.originalBegan(), Restorable: b.Restorable(), Whole: whole, HasData: b.HasData()}
		candidates = append(candidates, kept)
		if b.Before == 0 {
			routine = append(routine, kept)
		}
	}
	slices.Reverse(unavailable)
	dropped := func(r Retention) []string {
		zone, err := time.LoadLocation(r.Timezone)
		if err != nil {
			// This host lacks the zone, so it cannot tell the days apart.
			return nil
		}
		limited := r.Keep != backup.Retention{}
		keep := cmp.Or(r.Keep, defaultKeep())
		ids := outsideRetention(candidates, keep, zone, now)
		if len(ids) == 0 || (limited && len(routine) == len(candidates)) {
			return ids
		}
		// Backups from before deploys displace only each other.
		outdated := outsideRetention(routine, keep, zone, now)
		return slices.DeleteFunc(ids, func(id string) bool {
			b, _ := c.Backups.Get(BackupKey(service, id))
			return (!limited && !b.ByDefault) || (b.Before == 0 && !slices.Contains(outdated, id))
		})
	}
	needed := c.rollbackBackups(service)
	outliving := c.outlivingBackups(service)
	expired := c.expire(service, now, dropped)
	if len(expired) > 0 {
		set := c.For(service).newestSet()
		expired = slices.DeleteFunc(expired, func(e Expiry) bool { return slices.Contains(set.Backups, Restore{Service: service, Backup: e.ID}) })
	}
	for _, e := range expired {
		b, _ := c.Backups.Get(BackupKey(service, e.ID))
		e.At = b.Began
		e.Size = b.Size
		if needed[b.Before] == b.ID || c.For(service).rollbackRestores(b.ID) {
			e.Hold = HeldByRevision
			e.Until = time.Time{}
		} else if until := b.originalBegan().Add(PreDeployHold); now.Before(until) && outliving[b.ID] {
			e.Hold = HeldByRevision
			e.Until = until
		} else if e.Hold == "" && c.stranded(b) {
			e.Hold = HeldByLostHost
		}
		all = append(all, e)
	}
	return append(all, unavailable...)
}

// expire returns the backups that the active retention drops, with the holds that backups and
// base backups have in common. dropped returns the IDs that a retention drops.
func (c Cluster) expire(service string, now time.Time, dropped func(Retention) []string) (all []Expiry) {
	c = c.For(service)
	for _, id := range dropped(c.Spec.retentionOf(service)) {
		all = append(all, Expiry{ID: id})
	}
	if len(all) == 0 {
		return nil
	}
	p, _ := c.Pruning.Get(service)
	holdRetained := func(r Retention, until time.Time) {
		ids := dropped(r)
		for n, e := range all {
			if e.Hold == "" && !slices.Contains(ids, e.ID) {
				all[n].Hold = HeldByRetention
				all[n].Until = until
			}
		}
	}
	if until, waiting := waitEnd(p.Shortened, now); waiting {
		holdRetained(p.Former, until)
	}
	for r := range c.Releases.Values() {
		// An unfinished release may still be rolled back.
		if r.Revision == c.Rollout.Good && r.Revision >= p.Revision && r.Spec.BackupOf(service) != nil {
			holdRetained(r.Spec.retentionOf(service), time.Time{})
		}
	}
	hold := c.HoldOnBackups(service)
	until, corrected := waitEnd(p.Corrected, now)
	for n, e := range all {
		if e.Hold == "" && hold == "" && corrected {
			all[n].Hold = HeldByClock
			all[n].Until = until
		} else {
			all[n].Hold = cmp.Or(e.Hold, hold)
		}
	}
	return all
}

// rollbackBackups maps each revision that follows a retained one to the ID of the service's backup
// from before its deploy. Without a record of that, the last undamaged one counts.
func (c Cluster) rollbackBackups(service string) map[uint64]string {
	c = c.For(service)
	p, _ := c.Pruning.Get(service)
	ids := map[uint64]string{}
	for b := range c.BackupsOf(service) {
		if b.Before <= p.GivenUp || b.Damaged != "" {
			continue
		}
		replaced, retained := c.Releases.Get(ReleaseKey(b.Before - 1))
		followsRetained := retained || b.Before-1 == c.Spec.Revision
		mayBeFinal := replaced.Backups == nil || replaced.Backups[service] == b.ID
		if followsRetained && mayBeFinal {
			ids[b.Before] = b.ID
		}
	}
	return ids
}

// stranded reports whether a backup has a copy that cannot be removed, because it is in a directory
// of an unavailable host. The copies of a removed host are given up if a bucket has the backup.
func (c Cluster) stranded(b BackupRecord) bool {
	h, known := c.Hosts.Get(b.Host)
	if !known {
		return !slices.ContainsFunc(b.Copies, isBucket)
	}
	return h.IsLost() && slices.ContainsFunc(b.Copies, func(target string) bool { return !isBucket(target) })
}

// ExpiredBases returns the expired base backups of a service, newest first. It omits the base
// backups whose files are already being removed.
func (c Cluster) ExpiredBases(service string, now time.Time) []Expiry {
	c = c.For(service)
	a, _ := c.Archives.Get(service)
	settings := c.Spec.ContinuousOf(service)
	if settings == nil {
		return nil
	}
	// Age counts from the end of the archive, so nothing expires while nothing is archived.
	end := a.end()
	if now.Before(end) {
		end = now
	}
	all := c.expire(service, now, func(r Retention) []string { return a.basesOutside(r.Window, end) })
	p, _ := c.Pruning.Get(service)
	until, jumped := a.jumped(settings.BaseEvery+deletionWait, end, p.Forced)
	for _, h := range a.Chains {
		for _, b := range h.Bases {
			n := slices.IndexFunc(all, func(e Expiry) bool { return e.ID == b.ID })
			if b.Absent && !b.Expired {
				all = append(all, Expiry{ID: b.ID, Chain: h.ID, At: b.Ended, Size: b.Proof.Size, Hold: HeldByAbsence})
			}
			if n < 0 {
				continue
			}
			e := &all[n]
			e.Chain = h.ID
			e.At = b.Ended
			e.Size = b.Proof.Size
			if e.Hold == "" && !h.InBuckets() && !c.hostAvailable(h.Receiver) {
				e.Hold = HeldByLostHost
			} else if e.Hold == "" && jumped {
				e.Hold = HeldByClock
				e.Until = until
			}
		}
	}
	return all
}

// end returns the time of the last transaction or base backup in the archive.
func (a Archive) end() time.Time {
	times := []time.Time{{}}
	for _, h := range a.Chains {
		times = append(times, h.Head().Until)
		for _, b := range h.Bases {
			times = append(times, b.Ended)
		}
	}
	return slices.MaxFunc(times, time.Time.Compare)
}

// jumped reports whether the archive has resumed within the last day after more than limit without
// a base backup, and when the wait for that ends. A host that starts with a clock far ahead causes
// such a gap, and so does a long outage. Gaps from before forced do not count.
func (a Archive) jumped(limit time.Duration, end, forced time.Time) (until time.Time, jumped bool) {
	later := end
	for _, h := range slices.Backward(a.Chains) {
		for _, b := range slices.Backward(h.Bases) {
			if b.Ended.Sub(end) > clockSlack {
				continue
			}
			if overdue := b.Ended.Add(limit); later.After(overdue) && forced.Before(overdue) {
				return waitEnd(later, end)
			}
			later = b.Ended
		}
	}
	return time.Time{}, false
}

// basesOutside returns the IDs of the base backups that no restore within the window before end
// needs, newest first. A window of zero retains all.
//
// It retains the backups from within that period, the newest earlier one whose WAL reaches
// into it, and the newest that can be restored at all. While restore tests fail, it also
// retains the newest that has passed one.
func (a Archive) basesOutside(window time.Duration, end time.Time) (ids []string) {
	if window == 0 {
		return nil
	}
	cutoff := end.Add(-window)
	needNewest := true
	needFirst := true
	needVerified := a.Test.Count > 0
	next := end
	for _, h := range slices.Backward(a.Chains) {
		for k, b := range slices.Backward(h.Bases) {
			until, usable := h.Reach(b)
			// A backup from the future is at least as old as the next one.
			if b.Ended.Sub(end) > clockSlack {
				b.Ended = next
			}
			next = b.Ended
			// The WAL of an open chain's last backup may not be uploaded yet.
			kept := b.Ended.After(cutoff) || (h.Open() && k == len(h.Bases)-1)
			if usable && needFirst && !b.Ended.After(cutoff) && until.After(cutoff) {
				kept = true
				needFirst = false
			}
			if usable && needNewest {
				kept = true
				needNewest = false
			}
			if usable && needVerified && b.Verified {
				kept = true
				needVerified = false
			}
			if !kept && !b.Expired && !b.Absent {
				ids = append(ids, b.ID)
			}
		}
	}
	return ids
}
