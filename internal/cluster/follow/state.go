package follow

import "github.com/supervisord/supervisord/internal/state"

// Cluster provides this host's copy of the replicated state. A Cluster that can lag also has the
// method Connected() bool. The method is optional because exported interfaces cannot gain methods.
type Cluster interface {
	Current() (state.Cluster, <-chan struct{})
}

// State returns the state and reports whether the state can be trusted to be current.
func State(cluster Cluster) (c state.Cluster, current bool) {
	c, _, current = read(cluster)
	return c, current
}

func read(cluster Cluster) (c state.Cluster, changed <-chan struct{}, current bool) {
	// The order matters, because the host can catch up between the two calls.
	host, canLag := cluster.(interface{ Connected() bool })
	current = !canLag || host.Connected()
	c, changed = cluster.Current()
	return c, changed, current
}
