package state

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A backup's time is what the clock showed, and that clock may have been wrong. The order of
// backups is therefore the order of the Raft log.

// BackupIndex returns the Raft log index in the ID of a backup, or 0 if it has none.
func BackupIndex(id string) uint64 {
	index, err := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return 0
	}
	return index
}

// CompareBackups orders the backups of one cluster from the oldest to the newest.
func CompareBackups(a, b BackupRecord) int {
	return cmp.Or(cmp.Compare(BackupIndex(a.ID), BackupIndex(b.ID)), a.Began.Compare(b.Began))
}

// reorders reports whether the keys of a service's backups are not in the order of the Raft log.
func (c Cluster) reorders(service string) bool {
	n := 0
	sorted := true
	var last BackupRecord
	for _, r := range c.Backups.Prefix(service + "/") {
		n = n + 1
		sorted = sorted && CompareBackups(last, r) <= 0
		last = r
	}
	// Apply depends on the order only while there are too many records, and older hosts use the keys.
	return !sorted && (n <= maxBackups || c.Supports(stateformat.DataFacts))
}

// lastTested returns the ID of the tested backup that recordBackup must not forget.
func (c Cluster) lastTested(service string) string {
	var newest BackupRecord
	for r := range c.BackupsOf(service) {
		if r.Restorable() && (!r.Began.Before(newest.Began) || c.Supports(stateformat.DataFacts)) {
			newest = r
		}
	}
	return newest.ID
}

// Redated reports whether a correction of the cluster time has rewritten Began and Ended, as it
// does before stateformat.DataFacts. ReportBackups repairs them.
func (r BackupRecord) Redated() bool { return BackupTime(r.ID).Sub(r.Began) > MaxSkew }

// originalBegan returns when the backup started according to the clock at that time. Until a
// rewritten time is repaired, the ID has the closest one: the start of the backup's task.
func (r BackupRecord) originalBegan() time.Time {
	if r.Redated() {
		return BackupTime(r.ID)
	}
	return r.Began
}

// outsideRetention returns the IDs of the backups that a retention drops, newest first. all is oldest first.
//
// If the times go backward, either clock may have been the wrong one. A backup then stays if its
// date retains it, or if its age does. Its age is the time that has passed between the later backups.
func outsideRetention(all []backup.Kept, keep backup.Retention, zone *time.Location, now time.Time) (ids []string) {
	_, drop := backup.Retain(aged(all, 0), keep, zone)
	var retained []backup.Kept
	ordered := slices.IsSortedFunc(all, func(a, b backup.Kept) int { return a.At.Compare(b.At) })
	future := func(k backup.Kept) bool { return k.At.Sub(now) > MaxSkew }
	if keep.Last = 0; keep != (backup.Retention{}) && (!ordered || slices.ContainsFunc(all, future)) {
		byDate, _ := backup.Retain(slices.DeleteFunc(slices.Clone(all), future), keep, zone)
		// The backups on either side of a jump may be from different days.
		byAge, _ := backup.Retain(aged(all, 24*time.Hour), keep, zone)
		retained = append(byDate, byAge...)
	}
	for _, k := range drop {
		if !slices.ContainsFunc(retained, func(kept backup.Kept) bool { return kept.ID == k.ID }) {
			ids = append(ids, k.ID)
		}
	}
	return ids
}

// aged returns the backups with increasing times. After a jump back, the times continue from the
// last one plus step, until the clock has caught up.
func aged(all []backup.Kept, step time.Duration) []backup.Kept {
	out := slices.Clone(all)
	var highest time.Time
	for n, k := range all {
		if n > 0 {
			last := out[n-1].At
			passed := k.At.Sub(all[n-1].At)
			if passed < 0 {
				out[n].At = last.Add(step)
			} else if k.At.Before(highest) {
				out[n].At = last.Add(passed)
			}
			out[n].At = laterOf(out[n].At, last.Add(time.Nanosecond))
		}
		highest = laterOf(highest, k.At)
	}
	return out
}

// followWAL records which backups a chain has overtaken with WAL that has just been archived.
func (ch *change) followWAL(service string, h *Chain) {
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	until := h.Head().Until
	for r := range ch.BackupsOf(service) {
		began := r.originalBegan()
		setBack := began.Sub(ch.now) > MaxSkew && until.Sub(ch.now) <= MaxSkew
		if setBack || !until.Before(began) {
			h.Follows = max(h.Follows, BackupIndex(r.ID))
		}
	}
}

// followBackup records which chains have overtaken a backup while it was being taken.
func (ch *change) followBackup(r BackupRecord) {
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	ch.editChains(r.Service, func(h *Chain) {
		if until := h.Head().Until; h.Open() && !until.Before(r.Began) && until.Sub(ch.now) <= MaxSkew {
			h.Follows = BackupIndex(r.ID)
		}
	})
}

// newerThan returns how many of a service's backups, newest first, have later data than the end of its archive.
func (c Cluster) newerThan(end BackupRecord, all []BackupRecord) (newer int) {
	a, _ := c.Archives.Get(end.Service)
	h, _ := a.Starts(time.Time{}, c.Time)
	// Follows describes the head of the chain, which a gap puts out of reach.
	recorded := h.Follows != 0 && end.Began.Equal(h.Head().Until)
	for n, r := range all {
		at := r.originalBegan()
		laterRedated := r.Redated() && r.Began.After(end.Began)
		laterOriginally := at.After(end.Began) && at.Sub(c.Time) <= MaxSkew
		later := laterRedated || laterOriginally
		if recorded {
			later = BackupIndex(r.ID) > h.Follows
		}
		if later {
			newer = n + 1
		}
	}
	return newer
}
