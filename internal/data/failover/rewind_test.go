package failover_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestPrimaryBehindItsStandbyIsStopped(t *testing.T) {
	reached := func(s *scene) { s.Pair.Standby.Reached = walEnd + 100 }
	ahead := func(s *scene) { s.server.Senders[0].Replayed = walEnd + 100 }
	expect := statetest.Rules(t, onPrimary, action)
	expect("the standby cannot connect", "rewound", reached, disconnected, primaryStarts)
	expect("the snapshot lacks the slot", "rewound", reached, func(s *scene) { s.server.Slots = nil })
	expect("the standby is connected", "rewound", ahead, after(time.Second))
	expect("a write during the query", "", ahead, after(time.Second), write, flush)
	expect("a crash", "", reached, write, flush)
	expect("a new database", "", reached, func(s *scene) { s.server.System = "2" })
}

func TestDivergedStandbyIsNeverSynchronous(t *testing.T) {
	joining := func(s *scene) {
		s.Pair.Sync = state.SyncJoining
		s.Pair.Fenced = ""
	}
	expect := statetest.Rules(t, statetest.With(onPrimary, joining, after(time.Second), bulkWrite, flush), action)
	expect("it stores WAL that it cannot replay", "")
	expect("it replays", "synced", func(s *scene) { s.server.Senders[0].Replayed += 100 })
}

func TestStandbyReportsItsPositionWhileThePrimaryIsAway(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onStandby, func(s *scene) { s.Pair.Standby.Reached = 0 }), action)
	expect("it follows", "")
	expect("the primary starts", "reached", primaryStarts)
	expect("the primary is lost", "reached", primaryLost)
	expect("it is disconnected", "reached", func(s *scene) { s.Pair.Standby.Streaming = false })
	expect("it has just reported", "", primaryLost, after(time.Second))
}
