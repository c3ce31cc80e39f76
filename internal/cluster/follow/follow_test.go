package follow

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// startingHost catches up when its channel is closed.
type startingHost struct {
	caughtUp  chan struct{}
	connected *atomic.Bool
}

func (startingHost) Current() (state.Cluster, <-chan struct{}) { return state.New(), nil }
func (h startingHost) Connected() bool                         { return h.connected.Load() }
func (h startingHost) CaughtUp() <-chan struct{}               { return h.caughtUp }

func TestEachLoopWaitsForTheStateThatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loops Loops
		var starts [LeaderAlone + 1]atomic.Int32
		for need := AnyState; need <= LeaderAlone; need++ {
			loops.AddStep("loop", need, func(context.Context, state.Cluster) Next {
				starts[need].Add(1)
				return Next{}
			})
		}
		expect := func(when string, last Need) {
			t.Helper()
			time.Sleep(time.Hour)
			for need := AnyState; need <= LeaderAlone; need++ {
				if n := starts[need].Load(); (n == 1) != (need <= last) || n > 1 {
					t.Errorf("%s, the loop with need %d has started %d times", when, need, n)
				}
			}
		}
		cluster, elected := startingHost{make(chan struct{}), new(atomic.Bool)}, make(chan struct{})
		host := Host{Cluster: cluster, WhileLeader: func(ctx context.Context, lead func(context.Context) error) error {
			<-elected
			return lead(ctx)
		}}
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		cluster.connected.Store(true)
		go func() { stopped <- host.Run(ctx, loops) }()

		expect("on an old snapshot", AnyState)
		cluster.connected.Store(false)
		close(cluster.caughtUp)
		expect("without a leader", CaughtUp)
		cluster.connected.Store(true)
		expect("on a follower", Current)
		close(elected)
		expect("on the leader", LeaderAlone)
		cancel()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
}
