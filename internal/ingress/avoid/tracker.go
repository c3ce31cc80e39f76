// Package avoid finds the instances that this host's nginx avoids, because they fail, hang or are far
// slower than their siblings. It also reports the requests that nginx holds back from overloaded instances.
//
// With the Lua module, nginx decides (lbconfig/templates/avoid.lua) and this package polls the result.
// For any other site, this package applies the same test to the access log, and changes the routes.
package avoid

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Poll returns nginx's report on the sites that it judges, by service. The error wraps
// errors.ErrUnsupported if nginx does not use the Lua module.
type Poll func(context.Context) (map[string]lbconfig.SiteCondition, error)

const (
	// pollTimeout is short, because a poll delays the host's report.
	pollTimeout = 300 * time.Millisecond
	// pollMaxAge is how long nginx's last report stands in for a failed poll.
	pollMaxAge = 10 * time.Second
)

// Tracker follows the sites of one host. Only one goroutine may call Observe and Overloads.
type Tracker struct {
	// Now is the clock by which the access log is judged. A simulation may replace it.
	Now func() time.Time

	poll    Poll
	log     *slog.Logger
	changed chan struct{}

	polled   map[string]lbconfig.SiteCondition
	polledAt time.Time
	avoiding bool
	// queues maps service name to the recent polls, oldest first.
	queues map[string][]polledQueue

	mu    sync.Mutex
	sites []lbconfig.Site
	// judges maps service name to the evidence from the access log.
	judges map[string]*judge
}

// New returns a Tracker. poll may be nil.
func New(poll Poll, log *slog.Logger) *Tracker {
	return &Tracker{Now: time.Now, poll: poll, log: log, changed: make(chan struct{}, 1), judges: map[string]*judge{}}
}

// Changed receives a value when Adjust would return other routes.
func (t *Tracker) Changed() <-chan struct{} { return t.changed }

// Adjust returns cfg with the routes that spare clients the instances that nginx cannot avoid on its own.
func (t *Tracker) Adjust(cfg lbconfig.Config) lbconfig.Config {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sites = cfg.Sites
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		if j := t.judges[site.Service]; j != nil {
			cfg.Sites[n] = j.adjust(site)
		}
	}
	return cfg
}

// Observe records the requests since the last call and the requests in flight, and returns the avoided
// instances. All maps are keyed by instance ID. traffic is nil if it is unknown.
func (t *Tracker) Observe(
	ctx context.Context, c state.Cluster, traffic map[string]accesslog.Counts, inFlight map[string]int,
) map[string]state.Avoidance {
	if idle := traffic != nil && len(traffic) == 0 && len(inFlight) == 0; idle && !t.avoiding && len(t.Overloads()) == 0 {
		return nil
	}
	t.refresh(ctx)
	seen := map[server]observation{}
	for i := range c.Instances.Values() {
		if i.Address != "" {
			seen[server{i.Name, i.Address}] = observation{id: i.ID, counts: traffic[i.ID], inFlight: inFlight[i.ID]}
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	avoided := map[string]state.Avoidance{}
	judges := map[string]*judge{}
	before := t.detours()
	for _, site := range t.sites {
		if condition, judged := t.polled[site.Service]; judged {
			maps.Copy(avoided, reportedBy(condition, site, seen))
		} else if len(site.Servers)+len(site.Reserve) > 1 && !site.Ingress.Health.IgnoreErrors {
			j := t.judges[site.Service]
			if j == nil {
				j = &judge{}
			}
			j.observe(t.Now(), site, seen)
			maps.Copy(avoided, j.avoided())
			judges[site.Service] = j
		}
	}
	t.judges = judges
	t.avoiding = len(avoided) > 0
	if !maps.Equal(before, t.detours()) {
		select {
		case t.changed <- struct{}{}:
		default:
		}
	}
	return avoided
}

// detours returns the set of servers that Adjust routes around.
func (t *Tracker) detours() map[server]bool {
	all := map[server]bool{}
	for _, j := range t.judges {
		for s, r := range j.records {
			if r.out {
				all[s] = true
			}
		}
	}
	return all
}

func (t *Tracker) refresh(ctx context.Context) {
	if t.poll == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	polled, err := t.poll(ctx)
	switch {
	case err == nil, errors.Is(err, errors.ErrUnsupported):
		t.polled = polled
		t.polledAt = time.Now()
		t.recordQueues()
	case t.polled != nil && time.Since(t.polledAt) > pollMaxAge:
		t.log.WarnContext(ctx, "nginx does not report the instances that it avoids; using its access log", "err", err)
		t.polled = nil
	}
}

func reportedBy(condition lbconfig.SiteCondition, site lbconfig.Site, seen map[server]observation) map[string]state.Avoidance {
	all := map[string]state.Avoidance{}
	for _, s := range slices.Concat(site.Servers, site.Reserve) {
		o, known := seen[serverOf(s)]
		if a, avoided := condition.Avoided[s.Address]; avoided && known {
			all[o.id] = state.Avoidance{Symptom: state.Symptom(a.Symptom), Hurt: a.Hurt, Lasted: time.Duration(a.Seconds * float64(time.Second))}
		}
	}
	return all
}
