package state

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Timeline is a PostgreSQL timeline that a promotion has started.
type Timeline struct {
	ID uint32 `json:"id"`
	// Start is the position at which the timeline branches off. Later WAL of its parent is abandoned.
	Start LSN `json:"start"`
}

// TimelineAt returns the timeline that has a position. The chain's first timeline is the zero Timeline.
func (h Chain) TimelineAt(at LSN) (found Timeline) {
	for _, t := range h.Timelines {
		if t.Start <= at {
			found = t
		}
	}
	return found
}

// LastTimeline returns the timeline on which the chain grows, which is zero until the first promotion.
func (h Chain) LastTimeline() Timeline { return h.TimelineAt(^LSN(0)) }

// TimelineEnd returns the position at which the next timeline starts, or the highest position if there is none.
func (h Chain) TimelineEnd(id uint32) LSN {
	if k := slices.IndexFunc(h.Timelines, func(t Timeline) bool { return t.ID > id }); k >= 0 {
		return h.Timelines[k].Start
	}
	return ^LSN(0)
}

// ContinueChain continues a chain on the promoted standby on Host.
type ContinueChain struct {
	Service string `json:"service"`
	Host    string `json:"host"`
	Chain   string `json:"chain"`
	// Timelines are the entries of the server's history after the chain's last timeline.
	Timelines []Timeline `json:"timelines"`
}

func (cmd ContinueChain) apply(ch *change) error {
	if err := ch.checkHome(cmd.Service, cmd.Host); err != nil {
		return err
	}
	return ch.editChain(cmd.Service, cmd.Chain, func(_ *Archive, h *Chain) error {
		if !h.Open() || len(cmd.Timelines) == 0 {
			return refuse("only an open WAL chain can continue, and it needs a timeline")
		}
		for _, t := range cmd.Timelines {
			if last := h.LastTimeline(); t.ID <= max(last.ID, h.Source.Timeline) || t.Start <= last.Start {
				return refuse("timeline %d does not continue WAL chain %s", t.ID, h.ID)
			}
			h.Timelines = append(slices.Clone(h.Timelines), t)
		}
		h.abandonAfter(cmd.Timelines[0].Start)
		return nil
	})
}

// abandonAfter forgets the WAL that the receiver got from the old primary, but the standby did not.
func (h *Chain) abandonAfter(end LSN) {
	for k, c := range h.Copies {
		h.Copies[k].Start = min(c.Start, end)
		h.Copies[k].End = min(c.End, end)
	}
	h.Gaps = slices.DeleteFunc(h.Gaps, func(g WALGap) bool { return g.From >= end })
	for k, g := range h.Gaps {
		h.Gaps[k].To = min(g.To, end)
	}
	for k, b := range h.Bases {
		h.Bases[k].Damaged = b.Damaged || b.End > end
	}
}

// interruptArchive follows the loss of a service's primary. After a forced failover, the standby
// may lack acknowledged commits. The chains then end, so that those commits can still be restored.
func (ch *change) interruptArchive(service string, forced bool) {
	a, archived := ch.Archives.Get(service)
	if !archived || !ch.Supports(stateformat.Stages) {
		return
	}
	a.Server.Streaming = false
	ch.Archives = ch.Archives.Put(service, a)
	if forced {
		ch.closeChains(service, "a forced failover may have lost commits")
	}
}

// closeChains ends the open chains of a service whose data does not continue their WAL.
func (ch *change) closeChains(service, why string) {
	a, archived := ch.Archives.Get(service)
	if !archived {
		return
	}
	a.Chains = slices.Clone(a.Chains)
	for k, h := range a.Chains {
		if h.Open() {
			a.Chains[k].Closed = ch.now
			ch.event(Event{Kind: EventChainClosed, Service: service, Object: h.ID, Reason: why})
		}
	}
	ch.Archives = ch.Archives.Put(service, a)
}
