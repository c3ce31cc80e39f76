package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// Cluster is this host's view of the cluster. Its methods are safe for
// concurrent use.
type Cluster struct {
	*Replica
	Proposer
	self state.RegisterHost
	log  *slog.Logger
	// settled is set once this host has applied everything committed before the
	// daemon started.
	settled atomic.Bool
	// caughtUp is closed when settled is set.
	caughtUp chan struct{}
	// behind is set from the loss of the leader until this host has caught up again. A heartbeat names
	// the leader but carries no commit index, and the missed entries can follow ten seconds later.
	behind atomic.Bool
}

// Options configures a Cluster.
type Options struct {
	Replica *Replica
	Log     Log
	// Peers is nil in a single-host cluster that others cannot join.
	Peers Peers
	// Self is this host's registration.
	Self   state.RegisterHost
	Logger *slog.Logger
}

// NewCluster returns a Cluster. Call Run to keep this host registered.
func NewCluster(o Options) *Cluster {
	c := &Cluster{Replica: o.Replica, Proposer: NewProposer(o.Log, o.Replica), self: o.Self, log: o.Logger}
	c.caughtUp = make(chan struct{})
	if o.Peers != nil {
		c.leader = c.LeaderAddress
		c.peers = o.Peers
	}
	return c
}

// Self returns this host's registration.
func (c *Cluster) Self() state.RegisterHost { return c.self }

// Stats returns the status of this host's Raft log.
func (c *Cluster) Stats() raftstore.Stats { return c.Proposer.log.Stats() }

// Settled reports whether this host has caught up since the daemon started.
// Until then, the state may be as old as the last snapshot. Call Settled or Connected
// before Current, because the host can catch up between the two calls.
func (c *Cluster) Settled() bool { return c.settled.Load() }

// CaughtUp returns a channel that is closed once Settled reports true.
func (c *Cluster) CaughtUp() <-chan struct{} { return c.caughtUp }

// Leading reports whether this host is the leader.
func (c *Cluster) Leading() bool { return c.Stats().IsLeader }

// Connected reports whether this host's copy of the state can be trusted to be
// current: a leader is known, the host has caught up since it started and since it
// last had no leader, and all entries known to be committed have been applied.
func (c *Cluster) Connected() bool {
	s := c.Stats()
	return c.Settled() && !c.behind.Load() && s.Leader != "" && s.Applied >= s.Commit
}

// LeaderAddress returns the address of the leader's daemon, or "" if no leader
// is known.
func (c *Cluster) LeaderAddress() string {
	s := c.Stats()
	if s.Leader == "" {
		return ""
	}
	now, _ := c.Current()
	if h, ok := now.HostOfServer(s.Leader); ok && h.Peer != "" {
		return h.Peer
	}
	return s.LeaderAddress
}

// NotLeader returns the error for a call that only the leader can handle.
func (c *Cluster) NotLeader() error {
	return &exchange.NotLeaderError{Address: c.LeaderAddress()}
}

// Accept commits another host's encoded proposal, stamped with this host's time
// because the other host's clock may be wrong. It returns a NotLeaderError if
// this host is not the leader.
func (c *Cluster) Accept(ctx context.Context, proposal []byte) (exchange.Receipt, error) {
	p, err := state.Decode(proposal)
	if err != nil {
		return exchange.Receipt{}, err
	}
	now, _ := c.Current()
	if err := now.CanAccept(p.Commands); err != nil {
		return exchange.Receipt{}, err
	}
	data, err := state.Encode(c.stamp(p))
	if err != nil {
		return exchange.Receipt{}, err
	}
	index, err := commit(ctx, c.Proposer.log, data)
	switch {
	case index > 0:
		return receiptOf(index, err), nil
	case errors.Is(err, raftstore.ErrNotLeader):
		return exchange.Receipt{}, c.NotLeader()
	}
	return exchange.Receipt{}, err
}

// Standing returns the status of this host's Raft log, for the leader.
func (c *Cluster) Standing(context.Context) (exchange.Standing, error) {
	s := c.Stats()
	return exchange.Standing{LastIndex: s.LastIndex, LastTerm: s.LastTerm, Commit: s.Commit, LastContact: s.LastContact}, nil
}

// Run keeps this host registered until ctx is canceled or the replica fails.
func (c *Cluster) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return c.Watch(ctx) })
	g.Go(func() error { return c.register(ctx) })
	return g.Wait()
}

// registerRetryDelay is the delay before retrying a failed registration, and the
// interval of the check for a leader.
const registerRetryDelay = time.Second

// register registers this host at each start, after a time without a leader, and
// whenever its registration is out of date. Once the host has applied its own entry,
// it has applied all earlier ones. Until then its state may be as old as its last
// snapshot, and it must not act on it.
func (c *Cluster) register(ctx context.Context) error {
	failing := false
	for {
		now, changed := c.Current()
		retry := ctxtime.NextTick(registerRetryDelay)
		if c.Settled() && c.Stats().Leader == "" {
			c.behind.Store(true)
		}
		if h, _ := now.Hosts.Get(c.self.Name); !c.Settled() || c.behind.Load() || !c.self.Describes(h) {
			err := c.registerOnce(ctx)
			if err != nil && !failing && !c.behind.Load() && ctx.Err() == nil {
				c.log.WarnContext(ctx, "cannot register this host, retrying", "err", err)
			}
			failing = err != nil
			retry = time.After(registerRetryDelay)
			changed = nil
			if err == nil {
				continue
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-retry:
		}
	}
}

func (c *Cluster) registerOnce(ctx context.Context) error {
	index, err := c.propose(ctx, c.self)
	if index > 0 {
		// A rejected entry also proves that this host has caught up.
		if err := c.Await(ctx, index); err != nil {
			return err
		}
		c.behind.Store(false)
	}
	if err != nil {
		return fmt.Errorf("register: %w", err)
	}
	c.clock.settle()
	if !c.settled.Swap(true) {
		close(c.caughtUp)
	}
	return nil
}
