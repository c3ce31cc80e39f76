package failover

import (
	"strings"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

const (
	// handOverLimit is how long a standby may take to replay the shutdown checkpoint. The
	// old primary then starts again.
	handOverLimit = 20 * time.Second
	// checkpointSize is an upper bound for the size of a checkpoint record with page headers.
	checkpointSize = 256
)

// standby decides for the host of the standby.
func (t turn) standby() Action {
	p := t.pair
	if t.up && t.Server.Position != t.position {
		t.heard, t.position = t.Now, t.Server.Position
	}
	// An image initializes a new database if it finds no data.
	genuine := t.up && t.Server.System == p.Origin.System
	switch {
	case p.Standby.Stage == state.StandbyOffered:
		return t.build()
	case p.Standby.Stage != state.StandbyBuilt, p.Switch.Phase == state.SwitchPromoting && p.Switch.Canceled:
		return Action{}
	case p.Switch.Phase == state.SwitchPromoting && genuine:
		return t.promote()
	case p.Switch.Phase == state.SwitchPromoting && t.up:
		return t.complain(state.OtherDatabase)
	case t.up && (!genuine || !t.Server.Recovery):
		return t.step(state.StepDrop, "the server on "+t.Host+" is not a standby of the primary")
	case p.Switch.Phase == state.SwitchStopping:
		return t.handOver()
	}
	report := t.reportFitness()
	if a := t.failOver(); a.Kind != "" {
		return a
	}
	return report
}

// unfitPrefix starts the errors of a standby that may receive WAL but could not be promoted.
const unfitPrefix = "the standby cannot take over: "

func (t turn) unfit() bool { return strings.HasPrefix(t.pair.Error, unfitPrefix) }

// reportFitness records or clears the reason why the standby could not be promoted. The
// primary's host then ends synchronous replication, so a failover that is due stays possible.
func (t turn) reportFitness() Action {
	unreachable := t.lasted("unreachable", !t.up && t.instance.Phase == state.Ready, silenceLimit)
	switch paused := t.up && t.Server.Paused; {
	case unreachable:
		return t.complain(unfitPrefix + "cannot query it: " + t.Server.Error)
	case paused:
		return t.complain(unfitPrefix + "its replay is paused, by pg_wal_replay_pause() or because a limit " +
			"such as max_connections is lower than on the primary")
	case t.up && t.unfit():
		return t.step(state.StepError, "")
	}
	return Action{}
}

func (t turn) build() Action {
	if t.Cloned == t.pair.Serial {
		return t.step(state.StepBuilt, "")
	}
	if a := t.complain(t.CloneError); t.CloneError != "" && a.Kind != "" {
		return a
	}
	return Action{Kind: Clone}
}

// failOver takes over from a primary that neither the leader nor the standby hears. The lease
// makes a working primary write WAL every few seconds, even if its daemon is down.
func (t turn) failOver() Action {
	home, _ := t.Cluster.Hosts.Get(t.pair.Primary)
	if !t.up || t.instance.Phase != state.Ready || t.pair.Switch.Phase != "" || !home.IsLost() || !t.silent() || !t.pair.CanFailOver(t.Cluster) {
		return Action{}
	}
	return t.step(state.StepFailOver, "")
}

// handOver takes over from a primary that has shut down, if the standby has all its WAL.
func (t turn) handOver() Action {
	_, running := t.Cluster.PrimaryOf(t.Service)
	s := t.Server
	last := s.Checkpoint == s.Redo && s.Checkpoint >= t.pair.Switch.Position && s.Position <= s.Replayed && s.Replayed <= s.Checkpoint+checkpointSize
	switch late := t.lasted("stopped", !running, handOverLimit); {
	case t.up && last && !running:
		a := t.step(state.StepHandOver, "")
		a.Step.Position = s.Checkpoint
		return a
	case late:
		return t.step(state.StepAbort, "the standby did not receive the primary's shutdown checkpoint")
	case t.up && !last:
		// A standby shows a checkpoint only after a restartpoint.
		return Action{Kind: Checkpoint}
	}
	return Action{}
}

// promote ends recovery, after the old primary has shut down or lost its lease.
func (t turn) promote() Action {
	s := t.Server
	switch expired := t.lasted("detached", !s.Attached && !s.Receiving, LeaseWait); {
	case !s.Recovery:
		return t.step(state.StepPromoted, "")
	case t.pair.Switch.Checkpoint != 0:
		// The old primary becomes the next standby, and needs the WAL from its checkpoint.
		return Action{Kind: Promote, Name: Name(t.pair.Serial + 1)}
	case s.Attached:
		return Action{Kind: Detach}
	case expired:
		return Action{Kind: Promote}
	}
	return Action{}
}
