package membership

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// createTimeout is the timeout for a host to become the leader of the cluster
// that it creates. A single host normally takes under a second.
const createTimeout = 30 * time.Second

// Creation holds what a host needs to create its cluster.
type Creation struct {
	StateDir string
	// Log signals when this host is the leader.
	Log interface{ WaitLeading(context.Context) error }
	// State returns this host's copy of the state. Propose commits on this
	// host.
	State   func() state.Cluster
	Propose func(ctx context.Context, cmds ...state.Command) error
	// Ready returns an error if the initial compose file is unusable.
	Ready func(context.Context) error
}

// ClusterID returns the ID of this host's cluster. If this host creates the
// cluster, ClusterID waits until it is the leader, because our containers
// cannot be identified without the ID. The record is nil on a host that others
// cannot join.
func (n Creation) ClusterID(ctx context.Context, m *Record) (string, error) {
	if m != nil && m.Cluster != "" {
		return m.Cluster, nil
	}
	ctx, cancel := context.WithTimeout(ctx, createTimeout)
	defer cancel()
	if err := n.Log.WaitLeading(ctx); err != nil {
		return "", fmt.Errorf("wait for the replicated state: %w", err)
	}
	c := n.State()
	if c.Spec.Revision == 0 && c.Projects.Len() == 0 {
		// Only the first start needs a valid file. Later starts use the last
		// good spec.
		if err := n.Ready(ctx); err != nil {
			return "", err
		}
	}
	if c.ID == "" {
		if err := n.Propose(ctx, state.CreateCluster{ID: strings.ToLower(rand.Text())[:12]}); err != nil {
			return "", err
		}
		c = n.State()
	}
	if m == nil {
		return c.ID, nil
	}
	m.Cluster = c.ID
	return c.ID, m.Write(n.StateDir)
}
