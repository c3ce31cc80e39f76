package node

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// These fields of Loops may start on an old snapshot. Every other loop counts as one that removes.
const (
	removeNothingByState = `Registration Borrower Observer Reports LeaderView Frames Metrics Databases Locks Waker PoolClaim
		FileWatcher API PeerAPI FileServer Watchdog Announce Health RaftWatch OneOffs System Disks JobImages Idle HandOver Shutdown`
	decideForThemselves = `Agent Certs ImageFiles Network Names Pairs Helpers ComposeFile Copies Ports History Membership`
)

// startingHost does not report that its state is old, so only the wait for CaughtUp holds a loop back.
type startingHost struct{ caughtUp chan struct{} }

func (startingHost) Current() (state.Cluster, <-chan struct{}) { return state.New(), nil }
func (startingHost) Connected() bool                           { return true }
func (h startingHost) CaughtUp() <-chan struct{}               { return h.caughtUp }

func TestEachLoopWaitsForTheStateThatItNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loops Loops
		starts := countStarts(&loops)
		caughtUp := make(chan struct{})
		elected := make(chan struct{})
		host := follow.Host{Cluster: startingHost{caughtUp}, WhileLeader: func(ctx context.Context, lead func(context.Context) error) error {
			<-elected
			return lead(ctx)
		}}
		ctx, cancel := context.WithCancel(t.Context())
		stopped := make(chan error)
		go func() { stopped <- host.Run(ctx, loops.table()) }()

		time.Sleep(time.Hour)
		early := strings.Fields(removeNothingByState + " " + decideForThemselves)
		for name, count := range starts {
			if started := count.Load() > 0; started != slices.Contains(early, name) {
				t.Errorf("%s started on an old snapshot: %t, want %t", name, started, !started)
			}
		}

		close(caughtUp)
		synctest.Wait()
		if starts["Planner"].Load() > 0 || starts["Pool"].Load() > 0 {
			t.Error("a follower runs the leader's loops")
		}

		close(elected)
		synctest.Wait()
		for name, count := range starts {
			if count.Load() != 1 {
				t.Errorf("%s started %d times; it needs exactly one row in the table", name, count.Load())
			}
		}
		cancel()
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			t.Errorf("Run returned %v", err)
		}
	})
}

// partitionedHost has lost its leader.
type partitionedHost struct{ startingHost }

func (partitionedHost) Connected() bool { return false }

func TestStepsPauseWithoutALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var loops Loops
		starts := countStarts(&loops)
		steps := slices.DeleteFunc(loops.table(), func(l follow.Loop) bool { return l.Step == nil })
		caughtUp := make(chan struct{})
		close(caughtUp)
		host := follow.Host{Cluster: partitionedHost{startingHost{caughtUp}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := host.Run(ctx, steps); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Run returned %v", err)
		}
		exempt := []string{"PoolClaim", "System", "Copies", "RehearsalImages"}
		for name, count := range starts {
			if ran := count.Load() > 0; ran != slices.Contains(exempt, name) {
				t.Errorf("%s ran without a leader: %t, want %t", name, ran, !ran)
			}
		}
	})
}

// countStarts makes every loop count its starts, and returns the counters by field name.
func countStarts(loops *Loops) map[string]*atomic.Int32 {
	starts := map[string]*atomic.Int32{}
	fields := reflect.ValueOf(loops).Elem()
	for i := range fields.NumField() {
		count := new(atomic.Int32)
		starts[fields.Type().Field(i).Name] = count
		switch loop := fields.Field(i).Addr().Interface().(type) {
		case *follow.Func:
			*loop = func(context.Context) error {
				count.Add(1)
				return nil
			}
		case *follow.Step:
			*loop = func(context.Context, state.Cluster) follow.Next {
				count.Add(1)
				return follow.Next{}
			}
		}
	}
	return starts
}
