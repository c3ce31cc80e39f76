package follow

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's copy of the replicated state.
type Cluster interface {
	// Current returns the state and a channel that is closed when it changes.
	Current() (state.Cluster, <-chan struct{})
}

// Lagging is a Cluster that reports when it is behind.
type Lagging interface {
	Cluster
	// Connected reports whether the state is current.
	Connected() bool
}

// Writable is a Cluster that accepts commands.
type Writable interface {
	Cluster
	// Propose commits the commands together. It returns a state.Refusals if some were rejected.
	// After any other error, nothing is known to be committed.
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Timed is a Cluster with a clock.
type Timed interface {
	Cluster
	// Now returns the cluster time.
	Now() time.Time
}

// State returns the state and reports whether the state can be trusted to be current.
func State(cluster Lagging) (c state.Cluster, current bool) {
	c, _, current = read(cluster)
	return c, current
}

func read(cluster Lagging) (c state.Cluster, changed <-chan struct{}, current bool) {
	// The order matters, because the host can catch up between the two calls.
	current = cluster.Connected()
	c, changed = cluster.Current()
	return c, changed, current
}
