package pitr

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

// auditEvery is the interval between searches for missing files, and auditRetry the interval after a failure.
const (
	auditEvery = time.Hour
	auditRetry = time.Minute
)

// keeperOf returns the host that checks and removes the files of a chain.
func keeperOf(c state.Cluster, service string, h state.Chain) string {
	if h.InBuckets() {
		return c.HomeOf(c.For(service).Spec.Services[service])
	}
	return h.Receiver
}

// auditInterval returns how often a host compares a chain with its targets, or 0 for never.
func auditInterval(c state.Cluster, service string, h state.Chain, host string) time.Duration {
	absent := slices.ContainsFunc(h.Bases, func(b state.BaseBackup) bool { return b.Absent && !b.Expired }) ||
		slices.ContainsFunc(h.Gaps, func(g state.WALGap) bool { return g.Absent })
	switch {
	case len(h.Bases) == 0:
	case keeperOf(c, service, h) == host:
		return auditEvery
	case absent && h.InBuckets() && witness.StandsIn(c, service, host):
		return auditRetry
	}
	return 0
}

// watchFiles compares a chain with its targets at intervals, until ctx is canceled.
func (v *Archiver) watchFiles(ctx context.Context, service, chain string, every time.Duration) {
	for wait := time.Duration(0); v.pause(ctx, wait, nil); {
		wait = every
		if err := v.audit(ctx, service, chain); err != nil && ctx.Err() == nil {
			wait = auditRetry
			v.Log.WarnContext(ctx, "cannot compare a WAL archive with the state, retrying", "service", service, "err", err)
		}
	}
}

// audit reports the files of a chain that no target has. If a target cannot be listed, it reports nothing.
func (v *Archiver) audit(ctx context.Context, service, chain string) error {
	c, _ := v.Cluster.Current()
	h, _ := chainOf(c, service, chain)
	// A target that was taken out of the compose file may no longer exist.
	if len(h.Bases) == 0 || h.Forked || slices.ContainsFunc(h.Targets(), func(t string) bool { return !configured(c, service, t) }) {
		return nil
	}
	settings := c.BackupSettingsOf(service)
	place := placeOf(c.ID, service)
	var targets []backup.Target
	stored := map[string]bool{}
	for _, name := range h.Targets() {
		t := v.Target(settings, name, 0)
		bases, err := witness.Stored(ctx, t, place)
		if err != nil {
			return err
		}
		for id := range bases {
			stored[id] = true
		}
		targets = append(targets, t)
	}
	pieces, err := listPieces(ctx, targets, chainDir(place, h.ID))
	if err != nil {
		return err
	}
	// Files are removed only after their base backup has expired, which may have happened meanwhile.
	latest, _ := v.Cluster.Current()
	now, _ := chainOf(latest, service, chain)
	h.Bases = slices.DeleteFunc(slices.Clone(now.Bases), func(b state.BaseBackup) bool {
		return b.Expired || !slices.ContainsFunc(h.Bases, func(listed state.BaseBackup) bool { return listed.ID == b.ID })
	})
	cmd, changed := missingFiles(h, stored, pieces, c.InFormerStore(service, h))
	if !changed {
		return nil
	}
	cmd.Service, cmd.Store = service, settings.Store()
	if err := v.propose(ctx, cmd); err != nil && !errors.Is(err, state.ErrRefused) {
		return fmt.Errorf("report the files of WAL chain %s: %w", h.ID, err)
	}
	return nil
}

// missingFiles compares a chain with the base backups and pieces that its targets list, and reports
// whether the result differs from the state. A chain stays in a former store unless a base backup
// has been copied from there.
func missingFiles(h state.Chain, stored map[string]bool, pieces []piece, former bool) (cmd state.ReportChainFiles, changed bool) {
	cmd.Chain, cmd.Timeline = h.ID, h.LastTimeline().ID
	for _, b := range h.Bases {
		if changed = changed || b.Absent == stored[b.ID]; !stored[b.ID] {
			cmd.Missing = append(cmd.Missing, b.ID)
		}
	}
	if len(h.Bases) == 0 || (former && len(cmd.Missing) == len(h.Bases)) {
		return cmd, false
	}
	for _, g := range gapsIn(ownPieces(h, pieces), walFloor(h), h.Head().End) {
		if !slices.ContainsFunc(h.Gaps, func(known state.WALGap) bool { return !known.Absent && known.From <= g.From && g.To <= known.To }) {
			cmd.Gaps = append(cmd.Gaps, g)
		}
	}
	reported := slices.DeleteFunc(slices.Clone(h.Gaps), func(g state.WALGap) bool { return !g.Absent })
	return cmd, changed || !slices.EqualFunc(reported, cmd.Gaps, func(a, b state.WALGap) bool { return a.From == b.From && a.To == b.To })
}
