package pitr

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// A chain survives a promotion because the standby has a slot of the same name, which retains the
// WAL that is not archived yet. The receiver reconnects to the new primary and follows it to the new
// timeline. The name of a piece has its timeline, so a listing also shows the chain's history.

// timelineNumber returns PostgreSQL's number for a timeline of a chain.
func timelineNumber(source state.ChainSource, t state.Timeline) uint32 {
	return cmp.Or(t.ID, source.Timeline)
}

// currentSource describes the server from which a chain grows.
func currentSource(h state.Chain) state.ChainSource {
	h.Source.Timeline = timelineNumber(h.Source, h.LastTimeline())
	return h.Source
}

// parseHistory returns the timelines after a given one from the history file of the timeline last.
// Each line has a timeline and the position at which it ended. The result is empty if after is no
// ancestor of last.
func parseHistory(text string, after, last uint32) (all []state.Timeline) {
	for line := range strings.Lines(text) {
		var id, high, low uint32
		if _, err := fmt.Sscanf(line, "%d %X/%X", &id, &high, &low); err != nil || (len(all) == 0 && id != after) {
			continue
		}
		if len(all) > 0 {
			all[len(all)-1].ID = id
		}
		all = append(all, state.Timeline{ID: last, Start: state.LSN(high)<<32 | state.LSN(low)})
	}
	return all
}

// historyFile returns the name and the text of the history file for a chain's last timeline.
func historyFile(h state.Chain) (name, text string) {
	parent := h.Source.Timeline
	for _, t := range h.Timelines {
		text += fmt.Sprintf("%d\t%s\tpromotion\n", parent, t.Start)
		parent = t.ID
	}
	return fmt.Sprintf("%08X.history", parent), text
}

// listedTimelines returns the history that the names of pieces show.
func listedTimelines(pieces []piece) (all []state.Timeline) {
	for _, p := range pieces {
		if p.timeline.ID != 0 && !slices.Contains(all, p.timeline) {
			all = append(all, p.timeline)
		}
	}
	slices.SortFunc(all, func(a, b state.Timeline) int { return cmp.Compare(a.ID, b.ID) })
	return all
}

// follow continues the open chains on the timeline of a promoted standby, and returns the new state.
// It leaves a chain that cannot continue to BrokenBy.
func (t *slotKeeper) follow(ctx context.Context, c state.Cluster, p *server, f facts, limit int64) (state.Cluster, error) {
	a, _ := c.Archives.Get(t.service)
	for _, h := range a.Chains {
		held, exists := f.Slots.Get(SlotName(h.ID))
		from := currentSource(h)
		promoted := h.Open() && f.System == from.System && f.Timeline > from.Timeline
		if !promoted || !exists || held.Lost || held.Retained > limit {
			continue
		}
		text, err := p.ask[string](ctx, fmt.Sprintf("SELECT to_json(pg_read_file('pg_wal/%08X.history'));", f.Timeline))
		if err != nil {
			return c, fmt.Errorf("read the history of timeline %d: %w", f.Timeline, err)
		}
		next := parseHistory(text, from.Timeline, f.Timeline)
		// A new standby may never have had the WAL that the receiver needs. Only the receiver moves the
		// slot past the promotion.
		restart := f.position() - state.LSN(held.Retained)
		if len(next) == 0 || (restart <= next[0].Start && from.SegmentStart(restart) > h.Head().End) {
			continue
		}
		if err := t.propose(ctx, state.ContinueChain{Service: t.service, Host: t.Host, Chain: h.ID, Timelines: next}); err != nil {
			return c, fmt.Errorf("continue the archive on timeline %d: %w", f.Timeline, err)
		}
		continued := func(c state.Cluster) bool {
			now, _ := chainOf(c, t.service, h.ID)
			return now.LastTimeline().ID == f.Timeline
		}
		t.pause(ctx, proposeTimeout, continued)
		if c, _ = t.Cluster.Current(); !continued(c) {
			return c, fmt.Errorf("this host's state does not have timeline %d yet", f.Timeline)
		}
	}
	return c, nil
}

// openChains returns the chains of a service that need a slot.
func openChains(c state.Cluster, service string) []state.Chain {
	a, _ := c.Archives.Get(service)
	return slices.DeleteFunc(slices.Clone(a.Chains), func(h state.Chain) bool { return !h.Open() })
}

// runStandby maintains the slots of a standby until ctx is canceled.
func (t *slotKeeper) runStandby(ctx context.Context) {
	sameID := func(a, b state.Chain) bool { return a.ID == b.ID }
	for failed := false; ; {
		c, _ := t.Cluster.Current()
		p, err := newServer(t.Containers, t.container, c.For(t.service).Spec.Services[t.service])
		if err == nil {
			err = t.holdSlots(ctx, c, p)
		}
		if err != nil && !failed && ctx.Err() == nil {
			t.Log.WarnContext(ctx, "cannot retain WAL for the archive on a standby, retrying", "service", t.service, "err", err)
		}
		wait := heartbeatEvery
		if failed = err != nil; failed {
			wait = settleEvery
		}
		open := openChains(c, t.service)
		if !t.pause(ctx, wait, func(now state.Cluster) bool { return !slices.EqualFunc(open, openChains(now, t.service), sameID) }) {
			return
		}
	}
}

// holdSlots gives a standby a slot for each open chain, at the end of the archived WAL. It drops
// the other slots, and those that exceed the buffer.
func (t *slotKeeper) holdSlots(ctx context.Context, c state.Cluster, p *server) error {
	f, err := t.observe(ctx, p)
	if err != nil || !f.Recovery {
		return err
	}
	var open []state.Chain
	var limit int64
	// Without a limit in the server, a slot would fill the disk while the daemon is down.
	a, _ := c.Archives.Get(t.service)
	bounded := !f.Unlimited || (a.Server.LimitsSlots && !f.Slots.Foreign())
	if settings := c.For(t.service).Spec.ContinuousOf(t.service); settings != nil && bounded {
		open, limit = openChains(c, t.service), bufferLimit(settings.Buffer, f.free, f.retained(), f.SegmentSize)
	}
	for _, s := range f.Slots {
		if ours(s) && (!needs(open, s) || s.Lost || s.Retained > limit) {
			err = errors.Join(err, p.DropSlot(ctx, s.Name))
		}
	}
	for _, h := range open {
		err = errors.Join(err, p.holdSlot(ctx, SlotName(h.ID), h.Head().End))
	}
	// Only the primary's host records that the limit is ours.
	if len(open) > 0 && a.Server.LimitsSlots {
		err = errors.Join(err, t.limitSlots(ctx, p, f, limit, &a.Server))
	}
	return err
}

// retained returns the most WAL that a chain's slot retains, in bytes.
func (f facts) retained() (most int64) {
	for _, s := range f.Slots {
		if ours(s) {
			most = max(most, s.Retained)
		}
	}
	return most
}

// holdSlot creates a slot on a standby if it is missing, and advances it to a position. It does
// nothing once the server has been promoted.
func (p *server) holdSlot(ctx context.Context, name string, to state.LSN) error {
	_, err := p.Query(ctx, queryTimeout, fmt.Sprintf(`SELECT pg_create_physical_replication_slot('%[1]s', true)
	WHERE pg_is_in_recovery() AND NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '%[1]s');
SELECT pg_replication_slot_advance(slot_name, target) FROM pg_replication_slots, least('%[2]s', pg_last_wal_replay_lsn()) target
	WHERE slot_name = '%[1]s' AND pg_is_in_recovery() AND restart_lsn < target;`, name, to))
	if err != nil {
		return fmt.Errorf("advance replication slot %s: %w", name, err)
	}
	return nil
}
