package replica

import (
	"context"
	"fmt"
	"io"

	"github.com/supervisord/supervisord/internal/state"
)

// A host that gets no entries from a leader can borrow another member's state. A borrowed state is only for
// routing requests. It is never stored, and never starts or stops anything.

// Newest is like Current, but returns the borrowed state while that is newer.
func (r *Replica) Newest() (c state.Cluster, changed <-chan struct{}, borrowed bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if r.borrowed.Index > r.cluster.Index {
		return r.borrowed, r.changed, true
	}
	return r.cluster, r.changed, false
}

// Routing is the state that nginx's routes and files follow, which may be borrowed.
type Routing struct{ Replica *Replica }

// Current returns the result of Replica.Newest.
func (r Routing) Current() (state.Cluster, <-chan struct{}) {
	c, changed, _ := r.Replica.Newest()
	return c, changed
}

// HasBorrowed reports whether Borrow has succeeded since the daemon started. The newest state is then no
// old snapshot.
func (r *Replica) HasBorrowed() bool {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.hasBorrowed
}

// Lend writes the newest state for another member's Borrow.
func (r *Replica) Lend(to io.Writer) error {
	c, _, _ := r.Newest()
	_, err := r.snapshotOf(c).WriteTo(to)
	return err
}

// Borrow reads the state that another member has lent.
func (r *Replica) Borrow(from io.Reader) error {
	c, err := r.read(from)
	if err != nil {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cluster.ID != "" && c.ID != r.cluster.ID {
		return fmt.Errorf("the state is of cluster %s", c.ID)
	}
	if r.hasBorrowed = true; c.Index > max(r.cluster.Index, r.borrowed.Index) {
		r.borrowed = c
	}
	r.notify()
	return nil
}

// AwaitRoutable blocks until the newest state is recent enough to route requests by.
func (c *Cluster) AwaitRoutable(ctx context.Context) error {
	for {
		_, changed := c.Current()
		if c.HasBorrowed() {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-c.caughtUp:
			return nil
		case <-changed:
		}
	}
}
