package failover

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// handOverLimit is how long a standby may take to replay the shutdown checkpoint. The
	// old primary then starts again.
	handOverLimit = 20 * time.Second
	// stallLimit is how long a disconnected standby may replay nothing and still count as catching up.
	stallLimit = 5 * time.Minute
	// checkpointSize is an upper bound for the size of a checkpoint record with page headers.
	checkpointSize = 256
)

// standby decides for the host of the standby.
func (t turn) standby() Action {
	p := t.pair
	if t.up && t.Server.Position != t.position {
		t.heard, t.position = t.Now, t.Server.Position
	}
	switch {
	case p.Standby.Stage == state.StandbyOffered:
		return t.build()
	case p.Standby.Stage != state.StandbyBuilt, p.Switch.Phase == state.SwitchPromoting && p.Switch.Canceled:
		return Action{}
	}
	// An image initializes a new database if it finds no data.
	switch other := t.up && t.Server.System != p.Origin.System; {
	case p.Switch.Phase == state.SwitchPromoting && other:
		return t.recordFault(state.FaultOtherDatabase, state.OtherDatabase)
	case p.Switch.Phase == state.SwitchPromoting:
		return firstOf(t.raiseLimits, t.reportFitness, t.promote)
	case other || (t.up && !t.Server.Recovery):
		return t.step(state.StepDrop, "the server on "+t.Host+" is not a standby of the primary")
	case p.Switch.Phase == state.SwitchStopping:
		return t.handOver()
	}
	return firstOf(t.reportFitness, t.raiseLimits, t.failOver, t.prepareHandOver, t.reportReached)
}

// prepareHandOver writes the standby's dirty pages while the primary still serves, so that the
// restartpoint in handOver is short.
func (t turn) prepareHandOver() Action {
	if t.up && t.pair.Switch.Phase == state.SwitchPreparing {
		return Action{Kind: Checkpoint}
	}
	return Action{}
}

// unfitPrefix introduces the reason why a standby that may receive WAL could not be promoted.
const unfitPrefix = "the standby cannot take over: "

// unfit returns the recorded reason why the standby could not be promoted, or "".
func (t turn) unfit() string { return t.pair.Standby.Unfit }

// reportFitness records or clears the reason why the standby could not be promoted. The
// primary's host then ends synchronous replication, so a failover that is due stays possible.
func (t turn) reportFitness() Action {
	primary, _ := t.Cluster.PrimaryOf(t.Service)
	behind := t.up && !t.pair.Standby.Streaming && primary.Phase == state.Ready && !t.Cluster.OnLostHost(primary)
	stalled := t.heldFor("stalled", behind && t.Server.Replayed == t.replayed, stallLimit)
	t.replayed = t.Server.Replayed
	var why string
	switch unreachable := t.heldFor("unreachable", !t.up && t.instance.Phase == state.Ready, silenceLimit); {
	case unreachable && t.unfit() == "":
		why = "cannot query it: " + t.Server.Error
	case !t.up || !t.instance.Active():
		return Action{}
	case t.pair.Switch.Phase == state.SwitchPromoting:
		// The promotion ends a pause.
	case !t.Cluster.SuitsFiles(t.Cluster.Spec.Services[t.Service], t.pair.Primary, t.Host):
		why = "its host has another CPU architecture than the primary's"
	case !t.Server.Limits.Covers(t.neededLimits()) && t.pair.Standby.Limits.Covers(t.neededLimits()):
		why = "a limit such as max_connections is lower than on the primary; end the service's command with postgres and its options"
	case t.Server.Paused:
		why = "its replay is paused, by pg_wal_replay_pause() or because it needs a higher limit such as max_connections"
	case stalled:
		why = "it neither connects to the primary nor replays WAL; see its log"
	}
	if why == t.unfit() {
		return Action{}
	}
	return t.step(state.StepFitness, why)
}

func (t turn) build() Action {
	if t.Cloned == t.pair.Serial {
		return t.step(state.StepBuilt, "")
	}
	if a := t.recordFault(state.FaultClone, t.CloneError); t.CloneError != "" && a.Kind != "" {
		return a
	}
	return Action{Kind: Clone}
}

// failOver takes over from a primary that neither the leader nor the standby hears. The lease
// makes a working primary write WAL every few seconds, even if its daemon is down.
//
// It waits for the end of a planned reboot if the standby lacks something that the primary has.
func (t turn) failOver() Action {
	home, _ := t.Cluster.Hosts.Get(t.pair.Primary)
	available := t.up && t.instance.Phase == state.Ready && t.pair.Switch.Phase == ""
	overdue := t.heldFor("lost", home.IsLost(), plan.RebootLimit)
	returns := !overdue && plan.MayBeDown(t.Cluster, home, t.Cluster.Time)
	if returns && t.Cluster.SwitchLoss(t.Service) != "" {
		return Action{}
	}
	if !available || !home.IsLost() || !t.silent() || !t.pair.CanFailOver(t.Cluster) {
		return Action{}
	}
	return t.step(state.StepFailOver, "")
}

// handOver takes over from a primary that has shut down, if the standby has all its WAL.
func (t turn) handOver() Action {
	_, running := t.Cluster.PrimaryOf(t.Service)
	s := t.Server
	last := s.Checkpoint == s.Redo && s.Checkpoint >= t.pair.Switch.Position && s.Position <= s.Replayed && s.Replayed <= s.Checkpoint+checkpointSize
	switch late := t.heldFor("stopped", !running, handOverLimit); {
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
	switch expired := t.heldFor("detached", t.up && !s.Attached && !s.Receiving, LeaseWait); {
	case !t.up:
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
