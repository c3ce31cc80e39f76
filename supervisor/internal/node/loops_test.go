package node

import (
	"context"
	"errors"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/supervisor/images"
	"github.com/supervisord/supervisord/supervisor/internal/follow"
	"github.com/supervisord/supervisord/supervisor/state"
)

// These fields of Loops may start on an old snapshot. Every other loop counts as one that removes.
const (
	removeNothingByState = `Registration Observer Reports LeaderView Frames Metrics Databases Locks Waker PoolClaim
		FileWatcher API PeerAPI Watchdog Announce Health RaftWatch OneOffs System Disks JobImages Idle HandOver Shutdown`
	decideForThemselves = `Agent Certs Network Names Pairs Helpers DiskMark ComposeFile Copies Ports History Membership`
)

// snapshot is an old state that does not report its age, so only the table can hold a loop back.
type snapshot struct{ state.Cluster }

func (s snapshot) Current() (state.Cluster, <-chan struct{}) { return s.Cluster, nil }

func TestHostWithOldSnapshotAndNoLeaderRemovesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := snapshot{state.New()}
		old.Retired = []string{"web:1-0123456789ab"}
		var removed atomic.Bool
		remove := func(context.Context, string) error {
			removed.Store(true)
			return nil
		}
		loops := Loops{ImageGC: images.NewGC(old, remove, slog.New(slog.DiscardHandler)).Run}
		starts := countStarts(&loops)
		caughtUp := make(chan struct{})
		elected := make(chan struct{})
		host := follow.Host{CaughtUp: caughtUp, WhileLeader: func(ctx context.Context, lead func(context.Context) error) error {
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
		if removed.Load() {
			t.Error("an image was removed on an old snapshot")
		}

		close(caughtUp)
		synctest.Wait()
		if !removed.Load() {
			t.Error("the image remains after the host has caught up")
		}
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

// countStarts makes every loop count its starts, and returns the counters by field name.
func countStarts(loops *Loops) map[string]*atomic.Int32 {
	starts := map[string]*atomic.Int32{}
	fields := reflect.ValueOf(loops).Elem()
	for i := range fields.NumField() {
		count := new(atomic.Int32)
		starts[fields.Type().Field(i).Name] = count
		run := fields.Field(i).Interface().(follow.Func)
		fields.Field(i).Set(reflect.ValueOf(func(ctx context.Context) error {
			count.Add(1)
			if run == nil {
				return nil
			}
			return run(ctx)
		}))
	}
	return starts
}
