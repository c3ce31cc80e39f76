package failover

import (
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// The rules in this file keep a standby's slot from filling the primary's disk. They need no quorum.

// limitEvery is the minimum interval between adjustments of max_slot_wal_keep_size.
const limitEvery = time.Minute

// dropOverflowingSlot drops the standby's slot if it retains too much WAL. checkSlot then gives up
// the standby, which still has every commit that it has confirmed.
func (t turn) dropOverflowingSlot() Action {
	s, _ := t.slot()
	measured := t.Server.WALSpace > 0
	full := measured && s.Retained > t.Server.StandbyRetention(t.Server.WALSpace)
	pilingUp := !s.Active && s.Retained > 2*int64(t.Server.MaxWAL)
	abandoned := pilingUp && (!measured || !t.mayBeCatchingUp())
	if t.needsSlot() && (full || abandoned) {
		return Action{Kind: DropSlot, Name: s.Name}
	}
	return Action{}
}

func (t turn) needsSlot() bool {
	return t.pair.Standby.Stage == state.StandbyOffered || t.pair.Standby.Stage == state.StandbyBuilt
}

// mayBeCatchingUp reports whether nothing is known to be wrong with a disconnected standby. A
// standby connects only after it has replayed the WAL that it has, which is a lot after a long copy.
func (t turn) mayBeCatchingUp() bool {
	h, _ := t.Cluster.Hosts.Get(t.pair.Standby.Host)
	// The planner limits how long a drained or rebooting host keeps the standby.
	upOrExcused := !h.IsLost() || h.Draining || h.Reboot.InProgress()
	return upOrExcused && t.pair.Failures == 0 && t.unfit() == ""
}

// limitSlots maintains max_slot_wal_keep_size, which also works while the daemon is down. It leaves
// the setting to the user or to the continuous backup, and does not limit the user's slots.
func (t turn) limitSlots() Action {
	s := t.Server
	if t.Cluster.Spec.ContinuousOf(t.Service) != nil || (!s.Unlimited && !postgres.IsStandbyRetention(s.SlotLimit)) {
		return Action{}
	}
	if !t.Cluster.Spec.Services[t.Service].HasStandby() || s.Slots.Foreign() {
		if s.Unlimited || (t.limit < 0 && t.Now.Sub(t.limited) < limitEvery) {
			return Action{}
		}
		return Action{Kind: LimitSlots, Bytes: -1}
	}
	// The free space changes all the time.
	limit := s.StandbyRetention(s.WALSpace)
	near := s.SlotLimit >= limit*3/4 && s.SlotLimit <= limit*5/4
	if near || s.WALSpace == 0 || t.Now.Sub(t.limited) < limitEvery {
		return Action{}
	}
	return Action{Kind: LimitSlots, Bytes: limit}
}

// checkSlot gives up a standby for which the primary no longer has the WAL.
func (t turn) checkSlot() Action {
	if s, exists := t.slot(); !t.needsSlot() || (exists && !s.Lost) {
		return Action{}
	}
	return t.step(state.StepDrop, "the standby fell so far behind that the primary no longer has the WAL that it needs")
}
