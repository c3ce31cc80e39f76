package telemetry

import (
	"maps"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// recentTraffic is the leader's record of the instances' responses: the hosts' recent
// reports, and the totals since the canary started serving. Each leadership
// term starts with the zero value.
type recentTraffic struct {
	// recent holds the reports since the last look, and window sums the earlier
	// reports.
	recent []seen
	window window
	// canary is the ID of the canary that trials belongs to.
	canary uint64
	trials map[string]plan.Trial
}

// seen is one host's report.
type seen struct {
	at time.Time
	by map[string]accesslog.Counts
}

// canaryWarmUp is the warm-up period for canary instances. Response times
// during the period are ignored, but errors count immediately.
const canaryWarmUp = 10 * time.Second

// add records a report.
func (t *recentTraffic) add(at time.Time, by map[string]accesslog.Counts) {
	if len(by) > 0 {
		t.recent = append(t.recent, seen{at, by})
	}
}

// look updates the totals. It returns each instance's totals over the last
// TrafficWindow and each service's canary trial.
func (t *recentTraffic) look(c state.Cluster, now time.Time) (map[string]accesslog.Counts, map[string]plan.Trial) {
	t.updateTrials(c)
	for _, r := range t.recent {
		for id, counts := range traffic.Instances(r.by) {
			counts.Buckets = nil
			counts.Fine = nil
			counts.Abandoned = nil
			t.window.of(id, r.at).add(r.at, counts)
		}
	}
	t.recent = nil
	t.window.expire(now.Add(-plan.TrafficWindow))
	sums := make(map[string]accesslog.Counts, len(t.window))
	for id, s := range t.window {
		if len(s.slots) > 0 {
			sums[id] = s.sum()
		}
	}
	trials := make(map[string]plan.Trial, len(t.trials))
	maps.Copy(trials, t.trials)
	return sums, trials
}

// updateTrials adds the recent reports to the canary's trials.
func (t *recentTraffic) updateTrials(c state.Cluster) {
	if !c.Canary.Active() {
		t.canary = 0
		t.trials = nil
		return
	}
	if t.canary != c.Canary.ID {
		t.canary = c.Canary.ID
		t.trials = map[string]plan.Trial{}
	}
	for _, name := range c.Canary.Services {
		warm, ok := warmAt(c, name)
		if !ok {
			continue
		}
		trial := t.trials[name]
		for _, r := range t.recent {
			for i := range c.Of(name) {
				counts := r.by[i.ID]
				if r.at.Before(warm) {
					counts.Buckets = nil
					counts.Fine = nil
					counts.Abandoned = nil
				}
				if i.Role == state.RoleCanary {
					trial.Canary.Merge(counts)
				} else {
					trial.Stable.Merge(counts)
				}
			}
		}
		t.trials[name] = trial
	}
}

// warmAt returns the time at which a service's first canary instance is warm.
// ok is false if no canary instance is ready.
func warmAt(c state.Cluster, service string) (at time.Time, ok bool) {
	for i := range c.Of(service) {
		if i.Role == state.RoleCanary && i.Phase == state.Ready && (!ok || i.PhaseAt.Before(at)) {
			at = i.PhaseAt
			ok = true
		}
	}
	return at.Add(canaryWarmUp), ok
}
