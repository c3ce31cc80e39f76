package telemetry

import (
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// totals counts the responses of this host's nginx to each service's clients since the
// daemon started. The counters never decrease, even if instances are removed. They are dropped
// with their side project.
type totals struct {
	mu sync.Mutex
	by traffic.Totals
	// created maps the services of side projects to the time at which the project was created.
	created map[string]time.Time
}

// add records the traffic since the last call. seen is a report's traffic.
func (t *totals) add(c state.Cluster, seen map[string]accesslog.Counts) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, created := range t.created {
		if p, _ := c.Projects.Get(c.ProjectOf(name)); p.Removed() || !p.Created.Equal(created) {
			delete(t.by, name)
			delete(t.created, name)
		}
	}
	if len(seen) == 0 {
		return
	}
	if t.by == nil {
		t.by = traffic.Totals{}
		t.created = map[string]time.Time{}
	}
	for name, counts := range traffic.DecodeTotals(seen) {
		sum := t.by[name]
		sum.Merge(counts)
		t.by[name] = sum
		if p, ok := c.Projects.Get(c.ProjectOf(name)); ok {
			t.created[name] = p.Created
		}
	}
}

// Totals returns the responses of this host's nginx to each service's clients
// since the daemon started.
func (o *Observer) Totals() map[string]accesslog.Counts {
	o.totals.mu.Lock()
	defer o.totals.mu.Unlock()
	return maps.Clone(o.totals.by)
}
