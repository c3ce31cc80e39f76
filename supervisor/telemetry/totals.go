package telemetry

import (
	"maps"
	"sync"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/internal/served"
	"github.com/supervisord/supervisord/supervisor/state"
)

// totals counts the responses of this host's nginx to each service's clients since the
// daemon started. The counters never decrease, even if instances are removed.
type totals struct {
	mu sync.Mutex
	by map[string]accesslog.Counts
}

// add records the traffic since the last call. seen is keyed by instance ID.
func (t *totals) add(c state.Cluster, seen map[string]accesslog.Counts) {
	if len(seen) == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.by == nil {
		t.by = map[string]accesslog.Counts{}
	}
	for name, counts := range served.ByService(c, seen) {
		sum := t.by[name]
		sum.Merge(counts)
		t.by[name] = sum
	}
}

// Totals returns the responses of this host's nginx to each service's clients
// since the daemon started.
func (o *Observer) Totals() map[string]accesslog.Counts {
	o.totals.mu.Lock()
	defer o.totals.mu.Unlock()
	return maps.Clone(o.totals.by)
}
