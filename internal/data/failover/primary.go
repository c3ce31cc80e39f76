package failover

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// keeperLimit is how long a primary may be without its lease keeper.
	keeperLimit = 30 * time.Second
	// rejoinDelay is the pause after a standby has stalled, and rejoinBackoff the pause after
	// other failures of synchronous replication.
	rejoinDelay   = 2 * time.Second
	rejoinBackoff = time.Minute
	// delayLimit is how long a standby that is behind may delay commits. The lease would close the
	// primary after about twice as long. delayPause is the pause before the next attempt.
	delayLimit = 2 * time.Second
	delayPause = 10 * time.Second
	// nearly is the distance in WAL at which a standby has nearly caught up.
	nearly = 16 << 20
	// catchUpLimit is how long a switch waits for the standby to catch up.
	catchUpLimit = 5 * time.Minute
	// reportEvery is the minimum interval between reports of the lag.
	reportEvery = 10 * time.Second
	// minVersion is the first PostgreSQL that can change primary_conninfo without a restart.
	minVersion = 130000
)

// primary decides for the host of the primary.
func (t turn) primary() Action {
	ready := t.instance.Phase == state.Ready
	switch {
	case t.heldFor("unreachable", !t.up && ready, silenceLimit):
		if t.pair.Switch.Phase == state.SwitchPreparing {
			return t.step(state.StepAbort, "cannot query the primary")
		}
		return t.recordError("cannot query the primary: " + t.Server.Error)
	case !t.up:
		// The standby cannot connect yet.
		t.heard = t.Now
		return Action{}
	case t.Server.Recovery:
		return t.recordError("the primary is itself a standby")
	}
	s, connected := t.sender()
	if connected && (s.Flushed >= t.Server.Position || s.Flushed > t.position) {
		t.heard = t.Now
		t.position = s.Flushed
	}
	if !connected || t.confirmed(s) >= t.awaited {
		t.awaited, t.awaitedSince = t.Server.Position, t.Now
	}
	rules := []func() Action{
		// These rules precede all proposals, which fail without a quorum.
		t.release, t.dropOverflowingSlot, t.limitSlots,
		t.leave, t.dropSlots, t.forget, t.reportLimits, t.offer, t.checkSlot, t.report, t.synchronize, t.prepareSwitch, t.join,
	}
	if behind := t.observeReplay(s); behind {
		// The other rules could give up the standby, which has the newer data.
		rules = []func() Action{t.release, t.reportRewind}
	}
	if !t.instance.Active() {
		rules = []func() Action{t.release, t.dropSlots}
	}
	first := firstOf(rules...)
	if first.Step.Step == state.StepReport {
		t.reported = t.Now
	}
	if first.Kind == LimitSlots {
		t.limited = t.Now
		t.limit = first.Bytes
	}
	return first
}

func (t turn) name() string { return Name(t.pair.Serial) }

// sender returns the standby's connection.
func (t turn) sender() (postgres.Sender, bool) {
	at := slices.IndexFunc(t.Server.Senders, func(s postgres.Sender) bool { return s.Name == t.name() })
	if at < 0 {
		return postgres.Sender{}, false
	}
	return t.Server.Senders[at], true
}

// slot returns the standby's slot.
func (t turn) slot() (postgres.Slot, bool) { return t.Server.Slots.Get(t.name()) }

// confirmed returns the WAL position up to which commits need not wait for the standby.
func (t turn) confirmed(s postgres.Sender) uint64 {
	if t.Server.Commit == "remote_apply" {
		return s.Replayed
	}
	return s.Flushed
}

// delaying reports whether a standby holds up commits because of a bulk load, or because a query
// holds up the replay that they wait for. A standby that is merely silent gets silenceLimit.
func (t turn) delaying() bool {
	s, _ := t.sender()
	behind := s.Flushed+nearly < t.Server.Position || s.Flushed >= t.awaited
	return behind && t.Now.Sub(t.awaitedSince) >= delayLimit
}

func (t turn) leased() bool { return slices.Contains(t.Server.Sessions, LeaseName(t.pair)) }

// release ends the waiting of commits once the state rules out a failover.
func (t turn) release() Action {
	if t.pair.Sync == state.SyncOff && ours(t.Server.WaitsFor) {
		return Action{Kind: Release}
	}
	return Action{}
}

// leave gives up synchronous replication if it blocks commits or protects nothing.
func (t turn) leave() Action {
	if t.pair.Sync == state.SyncOff {
		return Action{}
	}
	standby, _ := t.Cluster.StandbyOf(t.Service)
	why := t.syncObstacle()
	pause := rejoinBackoff
	switch unleased := t.heldFor("unleased", !t.leased(), keeperLimit); {
	case why != "":
	case t.pair.Sync == state.SyncOn && t.Server.WaitsFor != t.name():
		why = "synchronous_standby_names was changed"
		pause = rejoinDelay
	case t.unfit() != "":
		why = unfitPrefix + t.unfit()
		pause = rejoinDelay
	case unleased:
		why = "the container that keeps the primary's lease does not work"
	case !standby.Active():
		why = "the standby has stopped"
		pause = rejoinDelay
	case t.silent():
		why = fmt.Sprintf("the standby has not responded for %s", silenceLimit)
		pause = rejoinDelay
	case t.delaying():
		why = fmt.Sprintf("the standby delayed commits for more than %s", delayLimit)
		pause = delayPause
	case !t.Cluster.SurvivesHostLoss():
		why = "the cluster would have no quorum after the loss of another host"
		pause = rejoinDelay
	default:
		return Action{}
	}
	t.rejoin = t.Now.Add(pause)
	return t.step(state.StepLeave, why)
}

// syncObstacle returns the setting that rules out synchronous replication, or "".
func (t turn) syncObstacle() string {
	switch s := t.Server; {
	case s.Pinned || (s.WaitsFor != "" && !ours(s.WaitsFor)):
		return "the database sets its own synchronous_standby_names"
	case s.Commit != "on" && s.Commit != "remote_apply":
		return "synchronous_commit is " + s.Commit + " instead of on"
	}
	return ""
}

// dropSlots drops the slots of earlier standbys, which would retain WAL forever.
func (t turn) dropSlots() Action {
	for _, s := range t.Server.Slots {
		unusable := s.Lost && t.pair.Standby.Stage == state.StandbyAssigned
		obsolete := s.Name != t.name() || t.pair.Standby.Host == "" || unusable
		if ours(s.Name) && obsolete {
			return Action{Kind: DropSlot, Name: s.Name}
		}
	}
	return Action{}
}

// forget ends a pair that is no longer requested. The rules before it have cleaned up.
func (t turn) forget() Action {
	if t.Cluster.Spec.Services[t.Service].HasStandby() || t.pair.Standby.Host != "" {
		return Action{}
	}
	return t.step(state.StepForget, "")
}

// offer prepares the primary for a new standby.
func (t turn) offer() Action {
	s := t.Cluster.Spec.Services[t.Service]
	if t.pair.Standby.Stage != state.StandbyAssigned || t.instance.Phase != state.Ready || t.instance.Revision != s.Hash {
		return Action{}
	}
	source := t.Cluster.Spec.DirectorySource(t.Service, t.Server.Directory)
	if why := t.cloneObstacle(source); why != "" {
		return t.recordError(why)
	}
	if _, exists := t.slot(); !exists {
		return Action{Kind: CreateSlot, Name: t.name()}
	}
	a := t.step(state.StepOffer, "")
	a.Step.Origin = state.PairOrigin{System: t.Server.System, User: t.Server.User, Directory: t.Server.Directory, Source: source}
	return a
}

// plainUser matches the user names that need no quotes in a connection string.
var plainUser = regexp.MustCompile(`^[\w.@-]+$`)

// cloneObstacle returns why a copy of the data directory would not be a working standby, or "".
func (t turn) cloneObstacle(source string) string {
	nested := func(m state.Mount) bool { return strings.HasPrefix(m.Target, t.Server.Directory+"/") }
	switch {
	case t.Server.Version < minVersion:
		return "a standby needs PostgreSQL 13 or later"
	case t.Server.Tablespaces:
		return "a database with tablespaces cannot have a standby"
	case source == "":
		return "the data directory " + t.Server.Directory + " is not on a volume or host directory"
	case slices.ContainsFunc(t.Cluster.Spec.DataOf(t.Service), nested):
		return "the data directory " + t.Server.Directory + " has another writable mount inside it"
	case !plainUser.MatchString(t.Server.User):
		return "the superuser's name may only have letters, digits and the characters _.@-"
	}
	return ""
}

// report records whether the standby streams, and large changes of its lag.
func (t turn) report() Action {
	was := t.pair.Standby
	standby, _ := t.Cluster.StandbyOf(t.Service)
	s, _ := t.sender()
	// A short interruption does not send reads to the primary.
	responsive := standby.Phase == state.Ready && !t.silent()
	streaming := responsive && (s.Streaming || was.Streaming)
	lag := time.Duration(s.LagSeconds) * time.Second
	if !streaming || s.Replayed >= t.Server.Position {
		lag = 0
	}
	changed := (lag-was.Lag).Abs() > was.Lag/4 && t.Now.Sub(t.reported) >= reportEvery
	if was.Stage != state.StandbyBuilt || (streaming == was.Streaming && !changed) {
		return Action{}
	}
	a := t.step(state.StepReport, "")
	a.Step.Streaming = streaming
	a.Step.Lag = lag
	return a
}

// join starts synchronous replication with a standby that has caught up.
func (t turn) join() Action {
	p := t.pair
	s, _ := t.sender()
	if p.Sync != state.SyncOff || !p.Standby.Streaming || p.Switch.Phase != "" || !t.Cluster.SurvivesHostLoss() || t.unfit() != "" {
		return Action{}
	}
	if why := t.syncObstacle(); why != "" {
		return t.recordError(why)
	}
	standby, _ := t.Cluster.StandbyOf(t.Service)
	// A change of the limits is in the WAL from before the primary's start, and may pause the replay.
	if s.Replayed < t.started || t.Now.Before(t.rejoin) {
		return Action{}
	}
	streamsNow := t.heard.Equal(t.Now) && s.Streaming
	behind := s.Flushed+nearly < t.Server.Position
	bothReady := t.instance.Phase == state.Ready && standby.Phase == state.Ready
	if !streamsNow || behind || t.delaying() || !bothReady {
		return Action{}
	}
	return t.step(state.StepJoin, "")
}

// synchronize makes commits wait for the standby, and verifies that for each new instance.
func (t turn) synchronize() Action {
	s, _ := t.sender()
	switch {
	case t.pair.Sync == state.SyncOff || t.pair.Fenced == t.instance.ID || !t.leased():
		return Action{}
	case t.Server.WaitsFor != t.name():
		t.checkpointed = 0
		return Action{Kind: Require, Name: t.name()}
	case !s.Sync:
		return Action{}
	}
	// Commits start to wait only when the checkpointer has read the setting.
	if a, marked := t.markAfterCheckpoint(); !marked || s.Flushed < t.mark || !t.sharesHistory(s) {
		return a
	}
	return t.step(state.StepSynced, "")
}

// markAfterCheckpoint returns a checkpoint once for each version of the pair. Afterward, it
// sets mark to the end of the WAL.
func (t turn) markAfterCheckpoint() (a Action, marked bool) {
	if t.checkpointed != t.pair.Version {
		return Action{Kind: Checkpoint, Step: state.AdvancePair{Version: t.pair.Version}}, false
	}
	if t.mark == 0 {
		t.mark = t.Server.Position
	}
	return Action{}, true
}

// prepareSwitch shuts down the primary once that will be quick.
func (t turn) prepareSwitch() Action {
	switch preparing := t.pair.Switch.Phase == state.SwitchPreparing; {
	case t.heldFor("preparing", preparing, catchUpLimit):
		return t.step(state.StepAbort, fmt.Sprintf("the standby did not catch up within %s", catchUpLimit))
	case !preparing:
		return Action{}
	case t.unfit() != "":
		return t.step(state.StepAbort, unfitPrefix+t.unfit())
	case t.silent():
		return t.step(state.StepAbort, "the standby does not respond")
	case t.pair.Sync != state.SyncOff && t.pair.Fenced != t.instance.ID:
		// The checkpoint belongs to synchronize.
		return Action{}
	}
	s, _ := t.sender()
	if a, marked := t.markAfterCheckpoint(); !marked || s.Replayed < t.mark || s.Replayed+nearly < t.Server.Position {
		return a
	}
	a := t.step(state.StepStop, "")
	a.Step.Position = t.Server.Position
	return a
}
