package plan

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// expiryGrace delays the removal of a preview whose lifetime ended while no leader was running. Hosts that
// start with a wrong clock cannot tell that from downtime, so it exceeds minSkewDuration.
const expiryGrace = 15 * time.Minute

// PreviewHistory carries observations about previews from one round to the next. It is immutable. A new
// leader starts with the zero value.
type PreviewHistory struct {
	// Rounds have run without a gap between since and last.
	since, last time.Time
	// limits maps each host that has evicted previews recently to the memory that they may have there.
	limits map[string]previewLimit
}

// observationGap is the longest time between rounds that counts as continuous observation.
const observationGap = time.Minute

// expirePreviews removes the previews whose lifetime has ended.
func expirePreviews(d *draft) {
	since := d.PreviewHistory.since
	if d.Now.Sub(d.PreviewHistory.last).Abs() > observationGap {
		since = d.Now
	}
	d.NextPreviewHistory.since, d.NextPreviewHistory.last = since, d.Now
	for p := range d.Cluster.Projects.Values() {
		if !p.IsPreview() || p.Removed() {
			continue
		}
		due := p.Expires
		if since.Sub(due) > observationGap {
			due = since.Add(expiryGrace)
		}
		if d.Now.Before(due) {
			d.wake(due)
		} else if clocksPassed(d.View, p.Expires) {
			d.do(state.RemoveProject{Project: p.Name, Expired: true}, "its lifetime has ended")
		}
	}
}

// clocksPassed reports whether the clocks of at least half of the available hosts have passed a time.
func clocksPassed(v View, at time.Time) bool {
	lead := 0
	for h := range v.Cluster.Hosts.Values() {
		switch {
		case h.IsLost():
		case v.Now.Add(v.Clocks[h.Name].Ahead).Before(at):
			lead--
		default:
			lead++
		}
	}
	return lead >= 0
}
