package state

import (
	"fmt"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Retention is the part of x-backup that selects the backups to retain. The zero value retains all.
type Retention struct {
	Keep     backup.Retention `json:"keep,omitzero"`
	Timezone string           `json:"timezone,omitempty"`
	// Window is continuous.keep. Zero retains the entire archive.
	Window time.Duration `json:"window,omitempty"`
}

func (s Spec) retentionOf(service string) (r Retention) {
	if b := s.BackupOf(service); b != nil {
		r.Keep = b.Keep
		r.Timezone = b.Timezone
	}
	if settings := s.ContinuousOf(service); settings != nil {
		r.Window = settings.Keep
	}
	return r
}

// widened returns r, extended to retain every backup that other retains.
func (r Retention) widened(other Retention) Retention {
	a := r.Keep
	b := other.Keep
	all := backup.Retention{}
	// No count in r's time zone selects the backups of another zone's days.
	sameDays := r.Timezone == other.Timezone || b.Daily+b.Weekly+b.Monthly == 0
	if r.Keep = all; a != all && b != all && sameDays {
		r.Keep = backup.Retention{
			Last: max(a.Last, b.Last), Daily: max(a.Daily, b.Daily), Weekly: max(a.Weekly, b.Weekly), Monthly: max(a.Monthly, b.Monthly),
		}
	}
	if r.Window != 0 && (other.Window == 0 || other.Window > r.Window) {
		r.Window = other.Window
	}
	return r
}

// covers reports whether r retains every backup that other retains.
func (r Retention) covers(other Retention) bool { return r.widened(other) == r }

// Pruning records what delays the deletion of a service's backups.
type Pruning struct {
	// Former is the retention from before the change at Shortened. It applies for another day.
	Former    Retention `json:"former,omitzero"`
	Shortened time.Time `json:"shortened,omitzero"`
	// Corrected is the time of the last large correction of the cluster time.
	Corrected time.Time `json:"corrected,omitzero"`
	// Forced is the time of the last PruneNow, and Revision was active then.
	Forced   time.Time `json:"forced,omitzero"`
	Revision uint64    `json:"revision,omitempty"`
	// GivenUp is the last revision whose pre-deploy backup an operator has given up.
	GivenUp uint64 `json:"given_up,omitempty"`
}

// waitEnd returns the end of the wait that started at since, and whether it is still ahead.
func waitEnd(since, now time.Time) (time.Time, bool) {
	if end := since.Add(deletionWait); !since.IsZero() && now.Before(end) {
		return end, true
	}
	return time.Time{}, false
}

// stored reports whether a service has backups, and whether it has base backups.
func (c Cluster) stored(service string) (backups, bases bool) {
	for range c.BackupsOf(service) {
		backups = true
		break
	}
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		bases = bases || len(h.Bases) > 0
	}
	return backups, bases
}

// followRetention starts the wait for each service whose retention is shorter than in the old
// spec, and cancels the wait if the change was reverted. A revert can itself shorten the retention:
// {daily: 7} and {last: 5} each retain backups that the other drops.
func (ch *change) followRetention(old Spec) {
	if !ch.Supports(stateformat.Stages) {
		return
	}
	for _, name := range ch.Spec.BackedUp() {
		was := old.retentionOf(name)
		is := ch.Spec.retentionOf(name)
		backups, bases := ch.stored(name)
		if !backups {
			was.Keep = is.Keep
			was.Timezone = is.Timezone
		}
		if !bases {
			was.Window = is.Window
		}
		p, _ := ch.Pruning.Get(name)
		_, waiting := waitEnd(p.Shortened, ch.now)
		reverted := waiting && is.covers(p.Former)
		switch {
		case reverted && is.covers(was):
			p.Former = Retention{}
			p.Shortened = time.Time{}
		case is.covers(was):
			continue
		case waiting && !reverted:
			p.Former = p.Former.widened(was)
			p.Shortened = ch.now
		default:
			p.Former = was
			p.Shortened = ch.now
		}
		ch.Pruning = ch.Pruning.Put(name, p)
	}
}

// largeCorrection is the smallest correction of the cluster time that delays deletions.
const largeCorrection = time.Hour

// followCorrection delays all deletions of backups after a large correction of the cluster time.
func (ch *change) followCorrection(by time.Duration) {
	if by.Abs() < largeCorrection || !ch.Supports(stateformat.Stages) {
		return
	}
	for _, name := range ch.Spec.BackedUp() {
		if backups, bases := ch.stored(name); backups || bases {
			p, _ := ch.Pruning.Get(name)
			p.Corrected = ch.now
			ch.Pruning = ch.Pruning.Put(name, p)
		}
	}
}

// PruneNow ends the waits of a service, so that its expired backups are removed immediately.
type PruneNow struct {
	Service string `json:"service"`
	// Revision must be active, so that an operator cannot confirm a later change unseen.
	Revision uint64 `json:"revision"`
	// GiveUp ends the holds on the backups from before the deploys up to that revision.
	GiveUp uint64 `json:"give_up,omitempty"`
	// Absent forgets the files that are missing or in a former store.
	Absent bool   `json:"absent,omitempty"`
	By     string `json:"by"`
}

func (cmd PruneNow) apply(ch *change) error {
	switch hold := ch.HoldOnBackups(cmd.Service); {
	case ch.Spec.BackupOf(cmd.Service) == nil:
		return refuse("%s has no x-backup", cmd.Service)
	case cmd.Revision != ch.Spec.Revision:
		return refuse("revision %d is active, not %d", ch.Spec.Revision, cmd.Revision)
	case hold != "":
		return refuse("no backup of %s is removed while %s; see supervisord status", cmd.Service, hold.Reason())
	}
	p, _ := ch.Pruning.Get(cmd.Service)
	ch.Pruning = ch.Pruning.Put(cmd.Service, Pruning{Forced: ch.now, Revision: cmd.Revision, GivenUp: max(p.GivenUp, cmd.GiveUp)})
	if cmd.Absent {
		ch.giveUpAbsent(cmd.Service)
	}
	// An earlier failure must not delay the next attempt.
	if line, ok := ch.BackupLines.Get(cmd.Service); ok {
		line.Prune = Streak{}
		ch.BackupLines = ch.BackupLines.Put(cmd.Service, line)
	}
	if a, ok := ch.Archives.Get(cmd.Service); ok {
		a.Prune = Streak{}
		ch.Archives = ch.Archives.Put(cmd.Service, a)
	}
	return nil
}

// RetentionWarnings returns a warning for each service that will lose backups because the active
// spec has a shorter retention than old, another S3 endpoint, or other encryption keys.
func (c Cluster) RetentionWarnings(old Spec, now time.Time) (warnings []string) {
	warnings = c.storeWarnings(old)
	for _, name := range c.Spec.BackedUp() {
		if c.Spec.retentionOf(name).covers(old.retentionOf(name)) {
			continue
		}
		n := 0
		for _, e := range c.Expired(name, now) {
			if e.Hold == HeldByRetention {
				n++
			}
		}
		if n > 0 {
			warnings = append(warnings, fmt.Sprintf(
				"%s: the shorter keep removes %d of its backups after 24 hours; revert the change to cancel that, or run supervisord backup prune %[1]s to remove them now",
				name, n))
		}
	}
	return warnings
}
