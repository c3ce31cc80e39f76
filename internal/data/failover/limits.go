package failover

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// A standby is started with state.Pair.Limits. The primary's host maintains them. If it fails
// before it has reported a change, the standby's host finds the values in the control file,
// to which PostgreSQL writes them before it pauses or exits.

// controlEvery is the interval between reads of the control file of one stuck instance.
const controlEvery = time.Minute

// reportLimits records the primary's limits. It lowers none while the standby has yet to replay
// WAL from before the primary started.
func (t turn) reportLimits() Action {
	if t.started == 0 {
		t.started = t.Server.Position
	}
	limits := t.Server.Limits
	if s, _ := t.sender(); t.pair.Standby.Host != "" && s.Replayed < t.started {
		limits = limits.Max(t.pair.Limits)
	}
	if limits == t.pair.Limits {
		return Action{}
	}
	a := t.step(state.StepLimits, "")
	a.Step.Limits = limits
	return a
}

// neededLimits returns the least limits with which the standby can replay its WAL.
func (t turn) neededLimits() state.ServerLimits { return t.pair.Limits.Max(t.control) }

// raiseLimits restarts a standby whose limits are too low.
func (t turn) raiseLimits() Action {
	if t.up && !t.Server.Recovery {
		return Action{}
	}
	needed := t.neededLimits()
	failing := !t.up && t.instance.Phase != state.Ready && t.pair.Failures > 0
	runsTooLow := t.up && t.instance.Active() && !t.Server.Limits.Covers(needed)
	mayFailOnLimits := failing && needed != t.pair.Limits
	low := runsTooLow || mayFailOnLimits
	// If the instance was given these limits, its command ignores them and a restart is useless.
	given := t.pair.Standby.Limits.Covers(needed)
	switch stuck := failing || (t.up && t.Server.Paused); {
	case low && !given:
		a := t.step(state.StepRestart, "")
		a.Step.Limits = needed
		return a
	case stuck && t.Now.Sub(t.controlRead) >= controlEvery:
		t.controlRead = t.Now
		return Action{Kind: ReadControl}
	}
	return Action{}
}
