package supervisor

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/deploy"
)

const (
	// connectTimeout is how long a deploy waits for a leader.
	connectTimeout = 5 * time.Second
	// firstRevisionTimeout is how long a deploy waits for revision 1, which is
	// committed only after its images are pulled.
	firstRevisionTimeout = 5 * time.Minute
)

// Deploy implements api.ReleaseBackend. The API is served as soon as the daemon
// starts, so a deploy first waits for the startup work that it would race with.
func (b releaseBackend) Deploy(ctx context.Context, d exchange.Deploy) (exchange.Deployment, error) {
	if err := awaitStartup(ctx, b.Releases.Cluster, b.Releases.Host, b.awaitsProject()); err != nil {
		return exchange.Deployment{}, err
	}
	return b.Releases.Deploy(ctx, d)
}

// awaitStartup waits until the host is connected to a leader and the compose file
// that a new cluster starts with is committed or rejected, if there is one. After a
// timeout it returns nil, and the deploy reports what is wrong.
func awaitStartup(ctx context.Context, cluster deploy.Cluster, host string, noProject bool) error {
	for start := time.Now(); ; {
		c, _ := cluster.Current()
		self, _ := c.Hosts.Get(host)
		timeout := connectTimeout
		if cluster.Connected() {
			if c.Spec.Revision > 0 || noProject || self.SpecError != "" {
				return nil
			}
			timeout = firstRevisionTimeout
		}
		if time.Since(start) >= timeout {
			return nil
		}
		// Poll, because the connection can change without a change of state.
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(50 * time.Millisecond):
		}
	}
}
