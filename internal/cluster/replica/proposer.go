package replica

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
	"github.com/supervisord/supervisord/raftstore"
)

// Log is this host's Raft log.
type Log interface {
	// Propose commits an entry and returns the result of Apply.
	Propose(ctx context.Context, data []byte) (result any, index uint64, err error)
	Stats() raftstore.Stats
}

// Peers calls other hosts by address.
type Peers interface {
	// Propose commits an encoded proposal on the leader.
	Propose(ctx context.Context, address string, proposal []byte) (exchange.Receipt, error)
}

// Proposer commits commands to the Raft log, directly if this host is the
// leader and through the leader otherwise.
type Proposer struct {
	log     Log
	replica *Replica
	// leader returns the leader's address, or "" if none is known. It is nil if
	// proposals must not be forwarded.
	leader func() string
	peers  Peers
}

// NewProposer returns a Proposer that commits only on this host and never
// forwards.
func NewProposer(log Log, r *Replica) Proposer { return Proposer{log: log, replica: r} }

const (
	// proposeTimeout is the timeout for a commit, so that without a quorum the
	// caller gets an error instead of blocking.
	proposeTimeout = 5 * time.Second
	// leaderRetryDelay is the delay before retrying a proposal that no leader
	// accepted.
	leaderRetryDelay = 25 * time.Millisecond
	// appliedTimeout is how long a proposer waits for its own host to apply
	// what the leader has committed.
	appliedTimeout = time.Second
)

// Propose commits the commands as one entry. The error is a state.Refusals if
// the state rejected some of them. Any other error means that nothing is known
// to be committed. A proposal that no leader accepted is retried until the
// timeout, but one that may have been committed is not.
func (p Proposer) Propose(ctx context.Context, cmds ...state.Command) error {
	c, _ := p.replica.Current()
	index, err := p.propose(ctx, redact.Commands(c, cmds)...)
	if index == 0 {
		return err
	}
	// Wait so that the caller finds the change in this host's state. It is
	// committed even if the wait times out.
	ctx, cancel := context.WithTimeout(ctx, appliedTimeout)
	defer cancel()
	_ = p.replica.Await(ctx, index)
	return err
}

// propose returns the Raft log index of the commands, or 0 if nothing is known
// to be committed.
func (p Proposer) propose(ctx context.Context, cmds ...state.Command) (index uint64, err error) {
	c, _ := p.replica.Current()
	for _, cmd := range cmds {
		if err := c.CanPropose(cmd); err != nil {
			return 0, err
		}
	}
	if cmds, err = p.replica.seal(ctx, c, cmds); err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	for {
		data, err := state.Encode(p.replica.stamp(state.Proposal{Commands: cmds}))
		if err != nil {
			return 0, err
		}
		index, err := p.once(ctx, data)
		if index > 0 {
			return index, err
		}
		if !neverReceived(err) || p.leader == nil {
			return 0, fmt.Errorf("commit: %w", err)
		}
		select {
		case <-ctx.Done():
			return 0, fmt.Errorf("commit: no leader accepted it: %w", errors.Join(err, ctx.Err()))
		case <-time.After(leaderRetryDelay):
		}
	}
}

// neverReceived reports whether err means that no host received the proposal.
func neverReceived(err error) bool {
	if errors.Is(err, raftstore.ErrNotLeader) || errors.Is(err, exchange.ErrNotLeader) {
		return true
	}
	op, ok := errors.AsType[*net.OpError](err)
	return ok && op.Op == "dial"
}

func (p Proposer) once(ctx context.Context, data []byte) (index uint64, err error) {
	index, err = commit(ctx, p.log, data)
	if !errors.Is(err, raftstore.ErrNotLeader) || p.leader == nil {
		return index, err
	}
	address := p.leader()
	if address == "" {
		return 0, err
	}
	receipt, err := p.peers.Propose(ctx, address, data)
	if err != nil {
		return 0, err
	}
	return receipt.Index, receipt.Err()
}

// commit proposes to this host's Raft log. The index is 0 if nothing is known
// to be committed.
func commit(ctx context.Context, l Log, data []byte) (index uint64, err error) {
	result, index, err := l.Propose(ctx, data)
	if err != nil {
		return 0, err
	}
	a, ok := result.(applied)
	switch {
	case !ok:
		return 0, fmt.Errorf("unexpected result %T from the state machine", result)
	case a.err != nil:
		return 0, a.err
	}
	return index, state.Refused(a.refused)
}

func receiptOf(index uint64, err error) exchange.Receipt {
	refused, _ := errors.AsType[state.Refusals](err)
	r := exchange.Receipt{Index: index, Refused: make([]string, len(refused))}
	for n, err := range refused {
		if err != nil {
			r.Refused[n] = err.Error()
		}
	}
	return r
}
