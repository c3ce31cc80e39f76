package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// This file judges retention by the true order and times of the backups, which only the model has.

// keepPolicy is the keep of one revision. It applies until a day after the revision was replaced.
type keepPolicy struct {
	keep  backup.Retention
	until time.Time
}

// notePolicy records the keep that a service's backups have had under a spec.
func (d *dataModel) notePolicy(c state.Cluster) {
	for _, service := range c.Spec.BackedUp() {
		if len(slices.Collect(c.BackupsOf(service))) == 0 {
			continue
		}
		if d.backups.policies[service] == nil {
			d.backups.policies[service] = map[uint64]keepPolicy{}
		}
		d.backups.policies[service][c.Spec.Revision] = keepPolicy{c.Spec.BackupOf(service).Keep, time.Now().Add(day - time.Minute)}
	}
}

// newestFirst returns the backups of a service that the state offers.
func (d *dataModel) newestFirst(c state.Cluster, service string) (all []storedBackup) {
	for r := range c.BackupsOf(service) {
		if !r.Unavailable() {
			all = append(all, d.backups.stored[r.ID])
		}
	}
	slices.SortFunc(all, func(a, b storedBackup) int { return b.taken.Compare(a.taken) })
	return all
}

// promisedBy returns the IDs of the backups that a keep promises. A backup that was taken with a wrong
// clock is promised only as one of the last, and may use up a period of each rule.
func promisedBy(keep backup.Retention, newestFirst []storedBackup) (ids []string) {
	for _, b := range newestFirst[:min(max(1, keep.Last), len(newestFirst))] {
		ids = append(ids, b.id)
	}
	for _, rule := range []struct {
		count  int
		period func(time.Time) string
	}{
		{keep.Daily, func(t time.Time) string { return t.Format(time.DateOnly) }},
		{keep.Weekly, func(t time.Time) string { return fmt.Sprint(t.ISOWeek()) }},
		{keep.Monthly, func(t time.Time) string { return t.Format("2006-01") }},
	} {
		covered := map[string]bool{}
		for _, b := range newestFirst {
			if b.misdated() {
				covered[rule.period(b.dated.UTC())] = true
			}
		}
		for _, b := range newestFirst {
			if period := rule.period(b.dated.UTC()); !covered[period] && len(covered) < rule.count {
				covered[period], ids = true, append(ids, b.id)
			}
		}
	}
	return ids
}

// notePrune records which of the backups that a task removes are kept by a revision that still counts.
func (d *dataModel) notePrune(c state.Cluster, cmd state.BeginTask) {
	if cmd.Kind != state.TaskPrune {
		return
	}
	d.notePolicy(c)
	all := d.newestFirst(c, cmd.Service)
	for _, b := range all {
		delete(d.backups.unexpired, b.id)
	}
	for revision, p := range d.backups.policies[cmd.Service] {
		// A clock that is ahead at the start of a daemon cannot be told from a day that has passed.
		if revision != c.Spec.Revision && laterOf(time.Now(), c.Time).After(p.until) {
			continue
		}
		for _, id := range promisedBy(p.keep, all) {
			d.backups.unexpired[id] = max(d.backups.unexpired[id], revision)
		}
	}
}

func (d *dataModel) deleteBackup(id string) {
	b := d.backups.stored[id]
	delete(d.backups.stored, id)
	if revision, kept := d.backups.unexpired[id]; kept {
		d.fail("backups-retained", "backup %s from %s is deleted, although revision %d keeps it", id, b.taken.UTC().Format(time.DateTime), revision)
	}
}
