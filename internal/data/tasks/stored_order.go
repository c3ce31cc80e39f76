package tasks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// The ID of a stored backup has a time and a Raft index, and either may mislead. A clock can be wrong,
// and the index goes back if a host is booted from a snapshot. So the time decides, unless it is in
// the future or a later backup names it as wrong. A rebuilt cluster has its own directory, so its
// indexes are never compared with the old ones.

// followsKey is the label with the ID of an earlier backup that has a later time.
const followsKey = "supervisord.follows"

// futureAfter is how far a time must be ahead of this host's clock to count as wrong.
const futureAfter = 5 * time.Minute

// backupLabels returns the labels for the backup of a task.
func backupLabels(c state.Cluster, t state.Task) map[string]string {
	labels := historyLabels(c)
	latest := t.Backup
	for r := range c.BackupsOf(t.Service) {
		if state.BackupTime(r.ID).After(state.BackupTime(latest)) {
			latest = r.ID
		}
	}
	if latest != t.Backup {
		if labels == nil {
			labels = map[string]string{}
		}
		labels[followsKey] = latest
	}
	return labels
}

func byIndex(a, b string) int { return cmp.Compare(state.BackupIndex(a), state.BackupIndex(b)) }

func byTime(a, b string) int {
	return cmp.Or(state.BackupTime(a).Compare(state.BackupTime(b)), byIndex(a, b), cmp.Compare(a, b))
}

// newestStored sorts IDs by time, newest first, but places those with a wrong time by their index.
func newestStored(ids []string, misdated func(id string) bool) []string {
	sorted := slices.DeleteFunc(slices.Clone(ids), misdated)
	slices.SortFunc(sorted, func(a, b string) int { return byTime(b, a) })
	for _, id := range ids {
		if !misdated(id) {
			continue
		}
		at := slices.IndexFunc(sorted, func(other string) bool { return byIndex(other, id) < 0 })
		if at < 0 {
			at = len(sorted)
		}
		sorted = slices.Insert(sorted, at, id)
	}
	return sorted
}

func (c catalog) inFuture(at time.Time) bool { return at.Sub(c.now) > futureAfter }

// order sorts the IDs of the backups in a place, newest first. The notes describe any doubt about the first.
func (c catalog) order(ctx context.Context, t store, p backup.Place, ids []string) (sorted, notes []string, err error) {
	if len(ids) == 0 {
		return nil, nil, nil
	}
	last := slices.MaxFunc(ids, byIndex)
	latest := slices.MaxFunc(ids, byTime)
	var follows time.Time
	if last != latest {
		m, err := backup.ReadManifest(ctx, t, p, last)
		if err != nil && !gone(err) {
			return nil, nil, err
		}
		if err == nil && (c.signedBy == "" || m.SignedBy(c.signedBy) == nil) {
			follows = state.BackupTime(m.Content.Settings[followsKey])
		}
	}
	sorted = newestStored(ids, func(id string) bool {
		at := state.BackupTime(id)
		return c.inFuture(at) || (byIndex(id, last) < 0 && at.After(state.BackupTime(last)) && !at.After(follows))
	})
	if c.inFuture(state.BackupTime(latest)) {
		notes = append(notes, latest+" is dated in the future, so a clock was wrong")
	}
	if byIndex(sorted[0], last) < 0 {
		notes = append(notes, fmt.Sprintf("if a clock was wrong, %s is newer than %s", last, sorted[0]))
	}
	return sorted, notes, nil
}

// newerThanArchive returns the backups that began after the end of the continuous backup, newest first.
// A time in the future is no evidence of that: the archive has usually continued since.
func (c catalog) newerThanArchive(s exchange.StoredService) []string {
	if s.ContinuousUntil.IsZero() {
		return s.Backups
	}
	newer := 0
	for n, id := range s.Backups {
		at := state.BackupTime(id)
		if n == 0 {
			at = s.Newest
		}
		if c.inFuture(at) && !c.inFuture(s.ContinuousUntil) {
			continue
		}
		if !at.After(s.ContinuousUntil) {
			break
		}
		newer = n + 1
	}
	return s.Backups[:newer]
}

// compareCopies orders two copies of a service's backups by their newest data.
func (c catalog) compareCopies(a, b exchange.StoredService) int {
	if len(a.Backups) > 0 && len(b.Backups) > 0 && (c.inFuture(a.Newest) || c.inFuture(b.Newest)) {
		return cmp.Or(a.ContinuousUntil.Compare(b.ContinuousUntil), byIndex(a.Backups[0], b.Backups[0]))
	}
	return newestData(a).Compare(newestData(b))
}
