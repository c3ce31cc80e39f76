// Package statecheck compares this host's state with the voters', and keeps the host from leading if it differs.
//
// Raft gives all hosts the same entries, so only a defect or a damaged disk makes them differ. Hosts compare
// checksums at the same index, and only if they run the same version. A state that does not change costs nothing.
package statecheck

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

const (
	// compareEvery is the shortest time between two comparisons.
	compareEvery = 30 * time.Second
	// yieldEvery is the interval at which a host that must not lead checks whether it does.
	yieldEvery = time.Second
	// timeout limits a call to another host, and a transfer of the leadership.
	timeout = 5 * time.Second
)

// Log is this host's Raft log. *raftstore.Store implements it.
type Log interface {
	Stats() raftstore.Stats
	Members() []raftstore.Member
	HandOver(ctx context.Context, among ...string) error
	WhileLeader(ctx context.Context, f func(context.Context) error) error
}

// Peers calls other hosts by address.
type Peers interface {
	Checksums(ctx context.Context, address string, q peer.ChecksumQuery) (state.Checksums, error)
}

// Options configures a Checker.
type Options struct {
	Self    state.RegisterHost
	Cluster follow.Cluster
	Log     Log
	Peers   Peers
	Logger  *slog.Logger
}

// Checker compares this host's state with the other hosts'. Except for Step, its methods are safe for concurrent use.
type Checker struct {
	Options
	// due is the time of the next comparison, and judged is the index of the last final result.
	due    time.Time
	judged uint64

	summing sync.Mutex
	// sums caches the checksums of the state at the index summed.
	sums   state.Checksums
	summed uint64

	mu    sync.Mutex
	found difference
}

// New returns a Checker.
func New(o Options) *Checker { return &Checker{Options: o} }

// Checksums serves the call peer.Checksums.
func (k *Checker) Checksums(_ context.Context, q peer.ChecksumQuery) (state.Checksums, error) {
	c, _ := k.Cluster.Current()
	if c.Index != q.Index || k.Self.Version != q.Version {
		return nil, nil
	}
	return k.checksumsOf(c)
}

func (k *Checker) checksumsOf(c state.Cluster) (state.Checksums, error) {
	k.summing.Lock()
	defer k.summing.Unlock()
	if k.sums == nil || k.summed != c.Index {
		sums, err := c.Checksums()
		if err != nil {
			return nil, err
		}
		k.sums, k.summed = sums, c.Index
	}
	return k.sums, nil
}

// Step is a follow.Step.
func (k *Checker) Step(ctx context.Context, c state.Cluster) follow.Next {
	next := follow.Tick(compareEvery)
	if c.Index != k.judged && !time.Now().Before(k.due) {
		k.due = next.At.Add(-yieldEvery)
		k.compare(ctx, c)
	}
	if !k.isOutvoted() {
		return next
	}
	if k.Log.Stats().IsLeader {
		k.yield(ctx)
	}
	return follow.Tick(yieldEvery)
}

func (k *Checker) compare(ctx context.Context, c state.Cluster) {
	sums := k.collect(ctx, c.Index)
	if len(sums) == 0 {
		return
	}
	own, err := k.checksumsOf(c)
	if err != nil {
		k.Logger.ErrorContext(ctx, "cannot compare the state with the other hosts'", "err", err)
		return
	}
	sums[k.Self.Server] = own
	found, isFinal := judge(k.Self.Server, k.Log.Stats().Leader, k.voters(), sums)
	if isFinal {
		k.judged = c.Index
	} else if k.isOutvoted() {
		// A voter that is down does not undo the majority's result.
		return
	}
	if len(found.parts) > 0 && !slices.Equal(found.parts, k.difference().parts) {
		k.Logger.ErrorContext(ctx, "this host's state differs from the other hosts'", "index", c.Index, "parts", found.parts)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.found = found
}

// collect returns the checksums of the other voters whose states can be compared, by server.
func (k *Checker) collect(ctx context.Context, index uint64) map[string]state.Checksums {
	all := map[string]state.Checksums{}
	for _, m := range k.Log.Members() {
		if !m.Voter || m.ID == k.Self.Server {
			continue
		}
		call, cancel := context.WithTimeout(ctx, timeout)
		sums, err := k.Peers.Checksums(call, m.Address, peer.ChecksumQuery{Index: index, Version: k.Self.Version})
		cancel()
		if err != nil {
			k.Logger.DebugContext(ctx, "cannot get the checksums of another host", "address", m.Address, "err", err)
		} else if len(sums) > 0 {
			all[m.ID] = sums
		}
	}
	return all
}

func (k *Checker) voters() (ids []string) {
	for _, m := range k.Log.Members() {
		if m.Voter {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

func (k *Checker) difference() difference {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.found
}

// isOutvoted reports whether a majority of the current voters has another state.
func (k *Checker) isOutvoted() bool {
	holders := k.difference().holders
	return len(holders) > 0 && isMajority(holders, k.voters())
}

func (k *Checker) yield(ctx context.Context) {
	transfer, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := k.Log.HandOver(transfer, k.difference().holders...); err != nil && ctx.Err() == nil {
		k.Logger.WarnContext(ctx, "cannot transfer leadership, retrying", "err", err)
	}
}

// WhileLeader is like Log.WhileLeader, but f does not start while this host is outvoted.
func (k *Checker) WhileLeader(ctx context.Context, f func(context.Context) error) error {
	return k.Log.WhileLeader(ctx, func(ctx context.Context) error {
		for k.isOutvoted() {
			if err := ctxtime.Sleep(ctx, yieldEvery); err != nil {
				return err
			}
		}
		return f(ctx)
	})
}

// Difference returns the result of the last comparison.
func (k *Checker) Difference() problems.StateDifference {
	return problems.StateDifference{Parts: k.difference().parts, Outvoted: k.isOutvoted()}
}
