package pitr

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// flushTimeout is how long a restore waits for a receiver that uploads nothing.
	flushTimeout = 2 * time.Minute
	// heartbeatTimeout is how long it waits for a transaction after its target time.
	heartbeatTimeout = time.Minute
)

// Resolve finds the chain and the base backups for the task's point. If necessary, it waits
// for the receiver to upload what it has.
func (r *Replay) Resolve(ctx context.Context) error {
	point, _ := state.ParsePoint(r.Task.Backup)
	if r.at = point.At; r.Task.From != "" {
		return r.resolveForeign(ctx)
	}
	r.Progress.Enter("flush")
	began := time.Now()
	grew := time.Now()
	end := state.LSN(0)
	for {
		c, changed := r.Cluster.Current()
		r.place = placeOf(c.ID, point.Service)
		r.archive, _ = c.Archives.Get(point.Service)
		if r.chain, r.bases = r.archive.Starts(r.at, r.Cluster.Now()); len(r.bases) == 0 {
			return errors.New(plan.Unrestorable(r.archive, point))
		}
		if head := r.chain.Head(); head.End != end {
			end = head.End
			grew = time.Now()
		}
		if done, err := r.arrived(c, time.Since(began), time.Since(grew)); done || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(time.Second):
		}
	}
}

// arrived reports whether the targets have the WAL for the point, and returns an error if
// they never will.
func (r *Replay) arrived(c state.Cluster, waited, quiet time.Duration) (bool, error) {
	h, head := r.chain, r.chain.Head()
	receiver, known := c.Hosts.Get(h.Receiver)
	flushed := slices.ContainsFunc(h.Copies, func(c state.ChainCopy) bool { return c.Complete || c.Flushed == r.Task.ID })
	away := !known || receiver.IsLost() || c.For(r.archive.Service).Spec.BackupOf(r.archive.Service) == nil
	_, running := primary(c, r.archive.Service)
	running = running && r.Task.Kind != state.TaskRecover
	switch {
	case !r.at.IsZero() && r.at.Before(head.Until):
	case r.at.IsZero() && (flushed || r.Task.Kind == state.TaskRestoreTest):
	case r.at.IsZero() && away:
		r.notes = append(r.notes, fmt.Sprintf("the receiver on %s is unavailable, so WAL that it had not uploaded is missing", h.Receiver))
	case away || (flushed && (!running || waited > heartbeatTimeout)):
		return false, fmt.Errorf("the last archived transaction is from %s; use --at latest to restore up to it", stamp(head.Until))
	case quiet > flushTimeout:
		return false, fmt.Errorf("the receiver on %s has not uploaded its newest WAL (%s); fix that, or accept the loss with --at %s",
			h.Receiver, cmp.Or(head.Error, "it does not respond"), lastSecond(head.Until))
	default:
		return false, nil
	}
	return true, nil
}

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02T15:04:05.000Z") }

// lastSecond returns the latest whole second that can be restored if the last transaction is at t.
func lastSecond(t time.Time) string { return t.Add(-1).UTC().Format(time.RFC3339) }

// StoredUntil returns the time up to which the archive in a location, TARGET/CLUSTER/SERVICE, restores.
// The time is zero if the archive has no base backup. signedBy is the key that those must be signed
// with, or empty.
func StoredUntil(ctx context.Context, t backup.Target, location, signedBy string) (time.Time, error) {
	r := Replay{Target: func(string) backup.Target { return t }}
	r.Task.From = location
	r.Task.SignedBy = signedBy
	err := r.resolveForeign(ctx)
	if _, empty := errors.AsType[emptyArchive](err); empty {
		return time.Time{}, nil
	}
	if len(r.bases) == 0 {
		return time.Time{}, err
	}
	until, _ := r.chain.Reach(r.bases[0])
	return until, err
}

// emptyArchive marks the error for an archive whose first base backup never finished.
type emptyArchive struct{ error }

// resolveForeign reads an archive that the cluster has no record of from its target.
func (r *Replay) resolveForeign(ctx context.Context) error {
	location := strings.TrimRight(r.Task.From, "/")
	only := ""
	if archive, chain := path.Split(location); strings.HasSuffix(archive, ".wal/") {
		location = strings.TrimSuffix(archive, "/")
		only = chain
	}
	rest, service := path.Split(location)
	name, cluster := path.Split(strings.TrimSuffix(rest, "/"))
	if name = strings.TrimSuffix(name, "/"); name == "" {
		return errors.New("invalid archive location: expected TARGET/CLUSTER/SERVICE")
	}
	r.place = placeOf(cluster, strings.TrimSuffix(service, ".wal"))
	r.archive = state.Archive{Service: service}
	t := r.Target(name)
	files, err := t.Names(ctx, chainDir(r.place, ""), "")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list the base backups in %s: %w", t, err)
	}
	var skipped error
	r.labels = map[string]label{}
	for _, file := range slices.Sorted(slices.Values(files)) {
		if id, ok := strings.CutSuffix(file, ".json"); ok {
			skipped = errors.Join(skipped, r.addForeign(ctx, t, name, id))
		}
	}
	r.archive.Chains = slices.DeleteFunc(r.archive.Chains, func(h state.Chain) bool { return only != "" && h.ID != only })
	r.chain, r.bases = r.archive.Starts(r.at, time.Time{})
	switch {
	case len(r.archive.Chains) == 0 && skipped == nil:
		return emptyArchive{fmt.Errorf("%s has no continuous backup; run supervisord backup list %[1]s to see what it holds", r.Task.From)}
	case len(r.bases) == 0:
		return errors.Join(errors.New(plan.Unrestorable(r.archive, state.Point{Service: service, At: r.at})), skipped)
	case skipped != nil && r.at.IsZero():
		until, _ := r.chain.Reach(r.bases[0])
		return fmt.Errorf("the end of the archive is unknown (%w); the latest known time is --at %s", skipped, lastSecond(until))
	}
	return r.checkOneHistory(name)
}

// checkOneHistory returns an error if both a stale state and the original have archived the point.
func (r *Replay) checkOneHistory(target string) error {
	original := r.archive
	original.Chains = slices.DeleteFunc(slices.Clone(original.Chains), func(h state.Chain) bool { return r.labels[h.ID].Diverged })
	other, bases := original.Starts(r.at, time.Time{})
	if !r.labels[r.chain.ID].Diverged || len(bases) == 0 {
		return nil
	}
	location := func(h state.Chain) string {
		return fmt.Sprintf("%s/%s (up to %s)", target, chainDir(r.place, h.ID), lastSecond(h.Head().Until))
	}
	return fmt.Errorf("the archive has two histories; restore from %s for the original, or from %s for the host that was restored or cloned",
		location(other), location(r.chain))
}

// addForeign adds a base backup to the archive, with its chain if that is new.
func (r *Replay) addForeign(ctx context.Context, t backup.Target, target, id string) error {
	m, err := backup.ReadManifest(ctx, t, r.place, id)
	if err == nil && r.Task.SignedBy != "" {
		err = m.SignedBy(r.Task.SignedBy)
	}
	if err != nil {
		return err
	}
	var l label
	err = json.Unmarshal([]byte(m.Content.Settings[labelKey]), &l)
	if size := l.Source.SegmentSize; err != nil || size < 1<<20 || size > 1<<30 || !filepath.IsLocal(l.Chain) || !postgres.Within(l.Source.DataDir, l.Source.Mount) {
		return fmt.Errorf("%s is not a base backup", id)
	}
	// The newest base backup of a chain comes last, and decides.
	r.labels[l.Chain] = l
	b := state.BaseBackup{ID: id, Start: l.Start, End: l.End, Ended: l.Ended, Copies: []string{target}}
	if b.Proof, err = m.Proof(); err != nil {
		return err
	}
	if k := slices.IndexFunc(r.archive.Chains, func(h state.Chain) bool { return h.ID == l.Chain }); k >= 0 {
		b.Damaged = b.End > r.archive.Chains[k].TimelineEnd(l.Timeline)
		r.archive.Chains[k].Bases = append(r.archive.Chains[k].Bases, b)
		return nil
	}
	pieces, err := listPieces(ctx, []backup.Target{t}, chainDir(r.place, l.Chain))
	if err != nil {
		return err
	}
	h := state.Chain{ID: l.Chain, Source: l.Source, Timelines: listedTimelines(pieces), Signer: l.Signer, Began: m.Began, Closed: m.Ended}
	pieces = ownPieces(h, pieces)
	head := state.ChainCopy{Target: target}
	for _, p := range pieces {
		head.End = max(head.End, p.to)
	}
	head.Until, b.Damaged = lastBefore(pieces, head.End), b.End > h.TimelineEnd(l.Timeline)
	h.Copies, h.Bases, h.Gaps = []state.ChainCopy{head}, []state.BaseBackup{b}, gapsIn(pieces, l.Source.SegmentStart(l.Start), head.End)
	r.archive.Chains = append(r.archive.Chains, h)
	return nil
}

// Audit checks that the targets list all files that the archive's windows need. It records
// and returns any damage that the state does not have yet.
func (r *Replay) Audit(ctx context.Context) (err error) {
	for _, h := range r.archive.Chains {
		// The state has the absence of these files, which may return.
		present := slices.ContainsFunc(h.Bases, func(b state.BaseBackup) bool { return !b.Absent })
		if (!h.InBuckets() && h.Receiver != r.Task.Host) || !present {
			continue
		}
		targets := r.targets(h.Targets())
		pieces, failed := listPieces(ctx, targets, chainDir(r.place, h.ID))
		if failed != nil {
			r.notes = append(r.notes, "not checked for gaps: "+summary(failed))
			continue
		}
		found := state.RecordReplay{Service: r.archive.Service, Chain: h.ID}
		for _, g := range gapsIn(ownPieces(h, pieces), walFloor(h), h.Head().End) {
			if !slices.ContainsFunc(h.Gaps, func(known state.WALGap) bool { return known.From <= g.From && g.To <= known.To }) {
				found.Gaps = append(found.Gaps, g)
				err = errors.Join(err, gapError(g))
			}
		}
		for _, b := range h.Bases {
			if b.Damaged || b.Expired || b.Absent {
				continue
			}
			if !slices.ContainsFunc(targets, func(t backup.Target) bool { _, err := r.manifest(ctx, t, b); return !isDamage(err) }) {
				found.Damaged = append(found.Damaged, b.ID)
				err = errors.Join(err, fmt.Errorf("%w: no target has base backup %s", backup.ErrDamaged, b.ID))
			}
		}
		r.record(ctx, found)
	}
	return err
}

func gapError(g state.WALGap) error {
	if g.After.IsZero() {
		return fmt.Errorf("%w: the WAL from %s to %s is missing or damaged", backup.ErrDamaged, g.From, g.To)
	}
	return fmt.Errorf("%w: the WAL from %s to %s is missing or damaged; the last time before the gap is --at %s", backup.ErrDamaged, g.From, g.To, lastSecond(g.After))
}

// record commits what a replay has found, so that the windows show it and a base backup
// follows a gap.
func (r *Replay) record(ctx context.Context, found state.RecordReplay) {
	if r.Task.From != "" || (found.Verified == "" && len(found.Gaps)+len(found.Damaged) == 0) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if err := r.Cluster.Propose(ctx, found); err != nil {
		r.notes = append(r.notes, "the findings were not recorded: "+summary(err))
	}
}
