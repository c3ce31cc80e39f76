package replica

import (
	"context"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// Replica is this host's copy of the state. It is the state machine driven by
// the Raft log.
type Replica struct {
	mu      sync.RWMutex
	cluster state.Cluster
	changed chan struct{}
	clock   *clock
	// broken is set if the Raft log holds something that this daemon cannot
	// apply.
	broken error
	failed chan struct{}
	keys   *Keys
	// borrowed is zero unless it is newer than cluster.
	borrowed    state.Cluster
	hasBorrowed bool
}

// New returns an empty Replica, which raftstore.Open fills.
func New() *Replica { return WithClock(time.Now) }

// WithClock is like New but uses own as the host's wall clock.
func WithClock(own func() time.Time) *Replica {
	return &Replica{cluster: state.New(), changed: make(chan struct{}), failed: make(chan struct{}), clock: newClock(own)}
}

// Current returns the state and a channel that is closed when the state
// changes.
func (r *Replica) Current() (state.Cluster, <-chan struct{}) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.cluster, r.changed
}

// Now returns the cluster time. It advances steadily across leader changes and
// jumps of a host's clock. The leader corrects it if most hosts' clocks have
// disagreed with it for a long time.
func (r *Replica) Now() time.Time { return r.clock.now() }

// stamp sets a proposal's time.
func (r *Replica) stamp(p state.Proposal) state.Proposal {
	// The order matters: the time must not predate the corrections.
	c, _ := r.Current()
	p.Corrections, p.At = c.Corrections, r.Now()
	return p
}

// ClockAhead returns how far this host's wall clock is ahead of cluster time.
func (r *Replica) ClockAhead() time.Duration { return r.clock.ahead() }

// Await blocks until the state has reached the given Raft log index.
func (r *Replica) Await(ctx context.Context, index uint64) error {
	for {
		c, changed := r.Current()
		if c.Index >= index {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for Raft log entry %d: %w", index, ctx.Err())
		}
	}
}

// applied is the result that Apply returns to the proposer through the Raft
// log.
type applied struct {
	refused []error
	err     error
}

// Apply implements raftstore.Machine. An entry that cannot be decoded stops the
// replica permanently, because a host that skipped it would diverge from the
// others.
func (r *Replica) Apply(e raftstore.Entry) any {
	p, err := state.Decode(e.Data)
	if err == nil {
		err = r.open(p.Commands)
	}
	if err != nil {
		return applied{err: r.fail(fmt.Errorf("log entry %d: %w", e.Index, err))}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.broken != nil {
		return applied{err: r.broken}
	}
	next, refused := state.Apply(r.cluster, e.Index, p)
	r.set(next)
	return applied{refused: refused}
}

func (r *Replica) set(c state.Cluster) {
	if c.Corrections != r.cluster.Corrections {
		r.clock.set(c.Time)
	} else {
		r.clock.observe(c.Time)
	}
	if r.cluster = c; c.Index >= r.borrowed.Index {
		r.borrowed = state.Cluster{}
	}
	r.notify()
}

func (r *Replica) notify() {
	close(r.changed)
	r.changed = make(chan struct{})
}

func (r *Replica) fail(err error) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.broken == nil {
		r.broken = err
		close(r.failed)
	}
	return err
}

// Watch blocks until the replica fails or ctx is canceled.
func (r *Replica) Watch(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.failed:
		return fmt.Errorf("the replicated state is broken: %w", r.Err())
	}
}

// Err returns the reason the replica failed, or nil.
func (r *Replica) Err() error {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.broken
}

// Snapshot implements raftstore.Machine. The cluster state is immutable, so it
// serves as its own snapshot. A broken replica has none, because Raft would drop the
// entries that were not applied.
func (r *Replica) Snapshot() (io.WriterTo, error) {
	if err := r.Err(); err != nil {
		return nil, err
	}
	c, _ := r.Current()
	return r.snapshotOf(c), nil
}

func (r *Replica) snapshotOf(c state.Cluster) io.WriterTo {
	if !c.SealsSpecs {
		return c
	}
	return sealedSnapshot{c, r}
}

// read reads a snapshot.
func (r *Replica) read(from io.Reader) (state.Cluster, error) {
	return state.ReadSealed(from, func(c state.Cluster) (state.Cipher, error) { return r.cipher(c, c.SealKey) })
}

// Restore implements raftstore.Machine.
func (r *Replica) Restore(from io.Reader) error {
	c, err := r.read(from)
	if err != nil {
		return r.fail(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.set(c)
	return nil
}
