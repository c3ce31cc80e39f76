package membership

import "github.com/supervisord/supervisord/internal/cluster/replica"

// The package finds these interfaces with type assertions, which would fail silently.
var (
	_ settler    = (*replica.Cluster)(nil)
	_ cipherUser = (*replica.Replica)(nil)
)
