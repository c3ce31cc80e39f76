package replica_test

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// followerLog is the Raft log of a follower whose leader commits entries, and may deliver them late.
type followerLog struct {
	replica *replica.Replica

	mu               sync.Mutex
	entries          []raftstore.Entry
	applied          uint64
	heard, delivered bool
}

func (l *followerLog) Propose(context.Context, []byte) (any, uint64, error) {
	return nil, 0, raftstore.ErrNotLeader
}

func (l *followerLog) Stats() raftstore.Stats {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.heard {
		return raftstore.Stats{Commit: l.applied, Applied: l.applied}
	}
	return raftstore.Stats{Leader: "b", LeaderAddress: "b:7946", Commit: l.applied, Applied: l.applied}
}

// link sets whether heartbeats and entries arrive.
func (l *followerLog) link(heartbeats, entries bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard, l.delivered = heartbeats, entries
	l.deliver()
}

func (l *followerLog) deliver() {
	for ; l.delivered && l.applied < uint64(len(l.entries)); l.applied++ {
		l.replica.Apply(l.entries[l.applied])
	}
}

// leaderOf commits the proposals that a follower forwards.
type leaderOf struct{ *followerLog }

func (l leaderOf) Propose(_ context.Context, _ string, proposal []byte) (exchange.Receipt, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	index := uint64(len(l.entries) + 1)
	l.entries = append(l.entries, raftstore.Entry{Index: index, Data: proposal})
	l.deliver()
	return exchange.Receipt{Index: index}, nil
}

func TestReturningHostIsNotConnectedUntilItHasCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := &followerLog{replica: replica.New()}
		c := replica.NewCluster(replica.Options{
			Replica: log.replica, Log: log, Peers: leaderOf{log}, Logger: slog.New(slog.DiscardHandler),
			Self: state.RegisterHost{Name: "a", Format: state.Format},
		})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- c.Run(ctx) }()
		for _, step := range []struct {
			name                           string
			heartbeats, entries, connected bool
		}{
			{"after the start", true, true, true},
			{"in a partition", false, false, false},
			{"with only heartbeats", true, false, false},
			{"with the missed entries", true, true, true},
		} {
			log.link(step.heartbeats, step.entries)
			time.Sleep(20 * time.Second)
			if got := c.Connected(); got != step.connected {
				t.Errorf("%s, Connected() = %v", step.name, got)
			}
		}
		if got := log.Stats().Applied; got != 2 {
			t.Errorf("the host has registered %d times, want once at the start and once after the partition", got)
		}
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
}
