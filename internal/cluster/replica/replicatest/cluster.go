// Package replicatest provides a replicated state without a Raft log, for
// testing code that reads the state and proposes changes.
package replicatest

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Cluster is an in-memory state that applies proposals immediately.
type Cluster struct {
	mu      sync.Mutex
	state   state.Cluster
	changed chan struct{}
}

// New returns a cluster with the named hosts.
func New(t testing.TB, hosts ...string) *Cluster {
	t.Helper()
	c := &Cluster{state: state.New(), changed: make(chan struct{})}
	c.Must(t, state.CreateCluster{ID: "tested"})
	for _, h := range hosts {
		c.Must(t, state.RegisterHost{Name: h, Server: h, Format: state.Format})
	}
	return c
}

// Current returns the state and a channel that is closed when the state
// changes.
func (c *Cluster) Current() (state.Cluster, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, c.changed
}

// Now returns time.Now.
func (c *Cluster) Now() time.Time { return time.Now() }

// ClockAhead always returns 0.
func (c *Cluster) ClockAhead() time.Duration { return 0 }

// Settled always returns true.
func (c *Cluster) Settled() bool { return true }

// Connected always returns true.
func (c *Cluster) Connected() bool { return true }

// Propose applies the commands at the current time.
func (c *Cluster) Propose(_ context.Context, cmds ...state.Command) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	next, refused := state.Apply(c.state, c.state.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	c.state = next
	close(c.changed)
	c.changed = make(chan struct{})
	return state.Refused(refused)
}

// Must proposes cmds and fails the test if any is rejected.
func (c *Cluster) Must(t testing.TB, cmds ...state.Command) {
	t.Helper()
	if err := c.Propose(t.Context(), cmds...); err != nil {
		t.Fatal(err)
	}
}
