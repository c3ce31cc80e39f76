package pitr

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

// A host that is booted from a snapshot finds its server, slot and state in agreement, and would
// upload a second history at the positions that the original has already filled. The functions
// in this file detect such a fork from the pieces in the target.

// errForked means that another copy of the state has continued a chain.
var errForked = errors.New("the target has WAL that this cluster did not write")

// wrote reports whether a piece may have come from this spool. A piece is ahead of the state
// if the daemon stopped, or had no leader, after the upload.
func (s spool) wrote(p span) (bool, error) {
	segments, err := s.segments()
	if err != nil || len(segments) == 0 {
		return false, err
	}
	if p.from < segments[0] {
		// The spool will never upload these positions again.
		return true, nil
	}
	own, _, err := s.next(p.from, int64(p.to-p.from))
	return own.name() == p.name(), err
}

// foreignPiece returns the last signed piece after a position that did not come from the spool.
func foreignPiece(ctx context.Context, sorted []piece, dir, signer string, s spool, after state.LSN) (last piece, found bool, err error) {
	for _, p := range slices.Backward(sorted) {
		if p.to <= after {
			continue
		}
		own, err := s.wrote(p.span)
		if err != nil {
			return p, false, err
		}
		if own {
			continue
		}
		// The signature is checked before the key is needed.
		switch _, damaged, err := p.read(ctx, dir, signer, nil); {
		case err == nil || errors.Is(err, backup.ErrNoKey):
			return p, true, nil
		case !damaged:
			return p, false, err
		}
	}
	return last, false, nil
}

// checkFork returns errForked, and ends the chain, if the target has WAL from another copy of the
// state. A newly opened target is listed in full. After that, only a piece that starts where the
// next upload will start can be new, as when a snapshot with memory has resumed.
func (u *uploader) checkFork(ctx context.Context, c state.Cluster, h state.Chain) error {
	dir := chainDir(placeOf(c.ID, u.service), u.chain)
	prefix := fmt.Sprintf("%016X-", uint64(u.copy.End))
	if settings := c.BackupSettingsOf(u.service); u.target == nil || u.settings != settings {
		u.target = u.Target(settings, u.copy.Target, 0)
		u.settings = settings
		prefix = ""
	}
	names, err := u.target.Names(ctx, dir, prefix)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("list the WAL in %s: %w", u.target, err)
	}
	var pieces []piece
	for _, name := range slices.Sorted(slices.Values(names)) {
		if s, ok := parsePiece(name); ok && !abandoned(h, s) {
			pieces = append(pieces, piece{span: s, targets: []backup.Target{u.target}})
		}
	}
	p, found, err := foreignPiece(ctx, pieces, dir, h.Signer, u.spoolOf(u.service, h), u.copy.End)
	if found {
		if found, err = u.confirmFork(ctx, c, h, p.span); err != nil {
			return fmt.Errorf("compare the database with the WAL in %s: %w", u.target, err)
		}
	}
	if !found {
		u.compared = u.compared || err == nil
		return err
	}
	file := state.UnknownFile{Target: u.copy.Target, Archive: true, Chain: h.ID, At: lastBefore(pieces, p.to), Signer: h.Signer}
	err = u.propose(ctx, state.ReportUnknownFiles{Service: u.service, Files: []state.UnknownFile{file}})
	return errors.Join(fmt.Errorf("%w: %s", errForked, path.Join(dir, p.name())), err)
}

// confirmFork stops the database if it lacks the last foreign piece of a target. It returns false if
// the spool has meanwhile received that piece, so that the chain can continue.
func (u *uploader) confirmFork(ctx context.Context, c state.Cluster, h state.Chain, p span) (bool, error) {
	if suspect, err := u.mayBeRewound(c, h); err != nil || !suspect {
		return true, err
	}
	lacks, err := u.serverLacks(ctx, p)
	if err != nil {
		return true, err
	}
	if lacks {
		return true, u.propose(ctx, state.ReportRewind{Service: u.service, Host: u.Host, Chain: h.ID})
	}
	own, err := u.spoolOf(u.service, h).wrote(p)
	return !own, err
}

// abandoned reports whether a piece has WAL from after the promotion that ended its timeline.
func abandoned(h state.Chain, s span) bool { return s.to > h.TimelineEnd(s.timeline.ID) }

// ownPieces returns the pieces that belong to this state's history of a chain, without abandoned WAL.
func ownPieces(h state.Chain, listed []piece) (own []piece) {
	end := h.Head().End
	for _, p := range listed {
		if abandoned(h, p.span) {
			file := p.span
			p.file, p.to, p.last = &file, h.TimelineEnd(p.timeline.ID), time.Time{}
		}
		if h.TimelineAt(p.from) == p.timeline && (!h.Forked || p.to <= end) {
			own = append(own, p)
		}
	}
	return own
}

// recordTimeout is how long an upload may take to appear in the state.
const recordTimeout = 15 * time.Second

// mayDelete must precede every deletion from a service's archive. It returns the targets that
// could not be checked, as witness.Witness.Check does.
func (v *Archiver) mayDelete(ctx context.Context, service string) (unchecked map[string]error, err error) {
	c, _ := v.Cluster.Current()
	b := c.For(service).Spec.BackupOf(service)
	if b == nil {
		return nil, fmt.Errorf("%s has no x-backup key", service)
	}
	targets := map[string]backup.Target{}
	var all []backup.Target
	for _, name := range b.To {
		targets[name] = v.Target(c.BackupSettingsOf(service), name, 0)
		all = append(all, targets[name])
	}
	// A base backup must wait for the verdict on its chain even if nothing may be deleted.
	if unchecked, err = v.witness().Check(ctx, service, all); err != nil && !errors.Is(err, witness.ErrUnreconciled) {
		return nil, err
	}
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		for _, name := range h.Targets() {
			if t, ok := targets[name]; ok && h.Open() && unchecked[t.String()] == nil {
				unchecked[t.String()] = v.awaitRecord(ctx, service, h, t)
			}
		}
	}
	if c, _ = v.Cluster.Current(); err != nil || c.Unreconciled() {
		return nil, witness.ErrUnreconciled
	}
	return unchecked, nil
}

// awaitRecord waits until the state has all WAL that a target lists for an open chain. Only the
// receiver's host can tell whether later WAL is a fork, and it may not have looked yet.
func (v *Archiver) awaitRecord(ctx context.Context, service string, h state.Chain, t backup.Target) error {
	c, _ := v.Cluster.Current()
	dir := chainDir(placeOf(c.ID, service), h.ID)
	pieces, err := listPieces(ctx, []backup.Target{t}, dir)
	if err != nil {
		return err
	}
	pieces = slices.DeleteFunc(pieces, func(p piece) bool { return abandoned(h, p.span) })
	last, ahead, err := foreignPiece(ctx, pieces, dir, h.Signer, spool{}, h.Head().End)
	recorded := func(c state.Cluster) bool {
		now, _ := chainOf(c, service, h.ID)
		return now.Forked || now.Head().End >= last.to
	}
	if ahead && v.pause(ctx, recordTimeout, recorded) {
		if c, _ = v.Cluster.Current(); !recorded(c) {
			return fmt.Errorf("%s has WAL that the receiver on %s has not recorded", t, h.Receiver)
		}
	}
	return errors.Join(err, ctx.Err())
}

func (v *Archiver) witness() witness.Witness {
	return witness.Witness{Host: v.Host, Machine: v.Machine, Cluster: v.Cluster, Target: v.Target, Signer: v.Signer, Log: v.Log}
}

// forkedChain returns the newest chain of an archive that another copy of the state has continued.
func forkedChain(a state.Archive) (state.Chain, bool) {
	for _, h := range slices.Backward(a.Chains) {
		if h.Forked {
			return h, true
		}
	}
	return state.Chain{}, false
}

// Unrecorded returns the options that restore a time which a stale state lacks from the target of
// its forked chain. The cluster's own signature takes the place of the missing records. It returns
// false if the state has the time, or has no such chain.
func Unrecorded(c state.Cluster, id string) (state.RestoreOptions, bool) {
	p, isPoint := state.ParsePoint(id)
	a, _ := c.Archives.Get(p.Service)
	h, forked := forkedChain(a)
	if _, known := c.FindBackup(id); !isPoint || known || !forked || p.At.IsZero() {
		return state.RestoreOptions{}, false
	}
	return state.RestoreOptions{From: h.Head().Target + "/" + c.ID + "/" + p.Service, Trust: true, SignedBy: h.Signer}, true
}
