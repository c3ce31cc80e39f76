package failover_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// onStandby returns the host of a synchronous standby that has replayed everything.
func onStandby() *scene {
	s := &scene{Scene: statetest.New(), host: "b"}
	s.server = failover.Server{Instance: s.Standby.ID,
		System: "1", Recovery: true, Attached: true, Receiving: true, Position: walEnd, Replayed: walEnd}
	s.Pair.Standby.Reached = walEnd
	return s
}

func primaryLost(s *scene) { s.A.Lost = s.Time }

func paused(s *scene) { s.server.Paused = true }

func writable(s *scene) { s.server.Recovery = false }

func otherDatabase(s *scene) { s.server.System = "2" }

// staleObservation makes the observation describe another instance.
func staleObservation(s *scene) { s.server.Instance = "an earlier instance" }

func TestStandbyTakesOverOnlyFromAFencedPrimaryThatNoHostHears(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onStandby, primaryLost, after(time.Minute)), action)
	expect("lost and silent", "fail_over:")
	expect("the leader hears its host", "", func(s *scene) { s.A.Lost = time.Time{} })
	expect("the standby hears it", "", write)
	expect("it is not fenced", "", func(s *scene) { s.Pair.Fenced = "an earlier instance" })
	expect("the standby is asynchronous", "", func(s *scene) { s.Async() })
	expect("another service mounts its storage", "", func(s *scene) { s.Web.Stateful, s.Web.Container = true, s.DB.Container })
	expect("the standby is unreachable", "", unreachable)
	expect("one query has failed", "fail_over:", unreachable, after(0), func(s *scene) { s.server = onStandby().server })
	expect("the standby starts", "", standbyStarts)
	expect("a switch", "checkpoint", switching(state.SwitchPreparing))
	expect("unreachable in a switch", "", switching(state.SwitchPreparing), unreachable)
	expect("the standby has another database", "drop:", otherDatabase)
	expect("the standby accepts writes", "drop:", writable)
	expect("the standby has no data", "", func(s *scene) { s.Pair.Standby.Stage = state.StandbyAssigned })
	expect("an earlier promotion was canceled", "fail_over:", func(s *scene) { s.Pair.Switch.Canceled = true })
}

func TestPromotionWaitsUntilTheLeaseHasExpired(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onStandby, switching(state.SwitchPromoting)), action)
	detached := func(s *scene) { s.server.Attached = false }
	deaf := func(s *scene) { s.server.Receiving = false }
	wait := after(failover.LeaseWait)
	expect("attached", "detach")
	expect("detached for long enough", "promote", detached, deaf, wait)
	expect("just detached", "", detached, deaf, after(failover.LeaseWait-time.Second))
	expect("it still receives WAL", "", detached, wait)
	expect("it could reconnect during the wait", "", deaf, wait, detached)
	expect("it was unreachable during the wait", "", unreachable, wait, func(s *scene) { s.server = onStandby().server }, detached, deaf)
	expect("the primary has shut down", "promote supervisord_standby_2", func(s *scene) { s.Pair.Switch.Checkpoint = walEnd })
	expect("recovery has ended", "promoted:", writable)
	expect("canceled", "", func(s *scene) { s.Pair.Switch.Canceled = true })
	expect("another database", "error: the standby's storage has another", otherDatabase, writable)
	expect("a paused replay", "detach", paused, after(0))
	expect("higher limits after the end of recovery", "promoted:", writable, func(s *scene) { s.Pair.Limits.Connections = 200 })
}

func TestHandOverNeedsTheShutdownCheckpoint(t *testing.T) {
	shutDown := func(s *scene) {
		s.Switch(state.SwitchStopping)
		s.Primary = state.Instance{}
		s.Pair.Switch.Position = walEnd - 200
		s.server.Checkpoint = walEnd - 100
		s.server.Redo = s.server.Checkpoint
	}
	expect := statetest.Rules(t, statetest.With(onStandby, shutDown), action)
	expect("it is the last record", "hand_over:")
	expect("an online checkpoint", "checkpoint", func(s *scene) { s.server.Redo-- })
	expect("an earlier shutdown", "checkpoint", func(s *scene) { s.Pair.Switch.Position = walEnd })
	expect("later WAL is not replayed", "checkpoint", write)
	expect("later WAL is replayed", "checkpoint", bulkWrite, func(s *scene) { s.server.Replayed = s.server.Position })
	expect("the primary still exists", "", func(s *scene) { s.Primary = s.Ready("db", 1, "a") })
	expect("a stale observation", "", staleObservation)
	expect("the standby is unreachable", "", unreachable)
	expect("it never arrives", "abort:", write, after(time.Minute))
}

func TestStandbyIsUnfitOnlyThroughItsOwnFault(t *testing.T) {
	expect := statetest.Rules(t, onStandby, action)
	apart := func(s *scene) {
		s.Async()
		s.Pair.Standby.Streaming = false
	}
	long := func(s *scene) {
		after(0)(s)
		after(time.Hour)(s)
	}
	expect("an idle primary", "", long)
	expect("it does not connect", "fitness: it neither connects", apart, long)
	expect("the primary starts", "", apart, primaryStarts, long)
	expect("the primary is lost", "", apart, primaryLost, long)
	expect("it starts slowly", "", standbyStarts, unreachable, long)
	expect("it stops", "", standbyStops, paused, after(0))
	expect("it is already unfit", "", unreachable, long, func(s *scene) { s.Pair.Standby.Unfit = "paused" })
}

func TestStandbyRestartsOnlyIfThatRaisesItsLimits(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onStandby, func(s *scene) { s.Pair.Limits.Connections = 200 }), action)
	given := func(s *scene) { s.Pair.Standby.Limits = s.Pair.Limits }
	enough := func(s *scene) { s.server.Limits = s.Pair.Limits }
	failed := func(s *scene) { s.Pair.Failures = 1 }
	reported := func(s *scene) {
		s.Pair.Standby.Unfit = s.next().Step.Reason
		s.machine = failover.Machine{}
	}
	expect("too low", "restart:")
	expect("it stops", "", standbyStops)
	expect("its command ignores the limits", "fitness: a limit", given)
	expect("that is known", "", given, reported)
	expect("it starts", "", standbyStarts, unreachable)
	expect("it fails to start", "read control file", standbyStarts, unreachable, failed)
	expect("the file has just been read", "", standbyStarts, unreachable, failed, after(time.Second))
	expect("it has started after a failure", "", standbyStarts, enough, failed)
	expect("a query fails after a failure", "", unreachable, failed)
	expect("it already has the limits of its control file", "", after(0), func(s *scene) {
		s.server.Limits.Connections = 300
		s.machine.Done(failover.Action{Kind: failover.ReadControl, Limits: s.server.Limits})
	})
	expect("its replay is paused", "read control file", enough, paused, reported)
}

func TestFailedCloneIsReportedAndRepeated(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onStandby, func(s *scene) { s.Pair.Standby.Stage = state.StandbyOffered }), action)
	failed := func(s *scene) { s.cloneError = "no space" }
	recorded := func(s *scene) { s.Pair.Error = "no space" }
	expect("a failure", "error: no space", failed)
	expect("a recorded failure", "clone", failed, recorded)
	expect("an earlier error", "clone", recorded)
}
