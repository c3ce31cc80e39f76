package telemetry

import (
	"maps"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// quietMaxAge is how long a host's report shows that its sites are still unused.
const quietMaxAge = 3 * defaultInterval / 2

// quietReport is a host's latest problems.Facts.Quiet.
type quietReport struct {
	at    time.Time
	sites map[string]time.Duration
}

// quietSince returns plan.View.QuietSince. A host counts requests even while its reports are
// lost, so only its latest report matters.
func (k *Collector) quietSince(c state.Cluster) map[string]time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.quiet, func(_ string, r quietReport) bool { return k.now().Sub(r.at) > quietMaxAge })
	var since map[string]time.Time
	for h := range c.Hosts.Values() {
		if h.IsLost() {
			continue
		}
		report := k.quiet[h.Name]
		if len(report.sites) == 0 {
			return nil
		}
		if since == nil {
			since = map[string]time.Time{}
			for name := range report.sites {
				since[name] = k.began
			}
		}
		for name := range since {
			if unused, ok := report.sites[name]; !ok {
				delete(since, name)
			} else if used := report.at.Add(-unused); used.After(since[name]) {
				since[name] = used
			}
		}
	}
	return since
}
