package failover

import (
	"cmp"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// A primary sends only WAL that is on its disk, so no crash leaves it behind what its standby has
// replayed. If it is behind, its data has gone back in time.

// reachedEvery is the minimum interval between reports of a standby's position.
const reachedEvery = 2 * time.Second

// reportReached records how far a standby got without its primary. A primary that returns with less
// WAL may reject the standby's connection, and so would never see that position.
func (t turn) reportReached() Action {
	primary, _ := t.Cluster.PrimaryOf(t.Service)
	// Only the state tells, because a proposal to a leader that has died with the primary could delay a failover.
	following := t.pair.Standby.Streaming && primary.Phase == state.Ready && !t.Cluster.OnLostHost(primary)
	due := t.Server.Replayed > t.pair.Standby.Reached && t.Now.Sub(t.reported) >= reachedEvery
	if !t.up || following || !due {
		return Action{}
	}
	t.reported = t.Now
	a := t.step(state.StepReached, "")
	a.Step.Position = t.Server.Replayed
	return a
}

// observeReplay records the standby's progress, and reports whether the primary is behind the standby.
// It compares with the previous turn, because one query does not read both positions at the same moment.
func (t turn) observeReplay(s postgres.Sender) (behind bool) {
	behind = t.Server.Position < max(t.replayed, t.pair.Standby.Reached)
	t.replayed = max(t.replayed, s.Replayed)
	t.firstReplayed = cmp.Or(t.firstReplayed, s.Replayed)
	return behind && t.pair.Standby.Stage == state.StandbyBuilt && t.Server.System == t.pair.Origin.System
}

// reportRewind stops a primary that is behind its standby.
func (t turn) reportRewind() Action {
	return t.step(state.StepRewound, "")
}

// sharesHistory reports whether the standby has replayed WAL of this primary. A standby with another
// history also stores and confirms that WAL, but cannot replay it.
func (t turn) sharesHistory(s postgres.Sender) bool {
	return s.Replayed == t.mark || s.Replayed > t.firstReplayed
}
