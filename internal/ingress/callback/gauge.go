package callback

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
)

// This file tells this host's nginx whether a site's instances are full.
//
// nginx asks while a site's requests are late (lbconfig/templates/gauge.lua). The daemon then has the
// instances measured on their hosts, so the result needs no leader and is a fraction of a second old.

const (
	// timeout is the time for a measurement. nginx waits for one second.
	timeout = 700 * time.Millisecond
	// loadMaxAge is how long the load that a host has sent counts.
	loadMaxAge = 1500 * time.Millisecond
	// mostMeasured is the number of a site's instances that one host measures. They get equal loads.
	mostMeasured = 3
)

// GaugePeers calls other hosts by address.
type GaugePeers interface {
	Gauge(ctx context.Context, address string, q peer.GaugeQuery) (peer.GaugeReading, error)
}

// GaugeOptions configures a Gauge.
type GaugeOptions struct {
	Host    string
	Cluster follow.Cluster
	// Peers is nil in a cluster that other hosts cannot join.
	Peers GaugePeers
	// Measure measures an instance on this host.
	Measure func(ctx context.Context, instance string) (sample.Saturation, error)
	Log     *slog.Logger
}

// Gauge measures this host's instances, and has other hosts measure theirs. It is safe for concurrent use.
type Gauge struct {
	GaugeOptions
	measuring singleflight.Group

	mu sync.Mutex
	// loads has the latest load of each site on each host that has asked.
	loads map[source]sentLoad
	// foreign has the time at which each site's queue was last found to be foreign; see isForeign.
	foreign map[string]time.Time
}

type source struct{ service, host string }

type sentLoad struct {
	peer.SiteLoad
	at time.Time
}

// NewGauge returns a Gauge.
func NewGauge(o GaugeOptions) *Gauge {
	return &Gauge{GaugeOptions: o, loads: map[source]sentLoad{}, foreign: map[string]time.Time{}}
}

// Read serves the call peer.Gauge.
func (g *Gauge) Read(ctx context.Context, q peer.GaugeQuery) (peer.GaugeReading, error) {
	g.mu.Lock()
	g.loads[source{q.Service, q.Host}] = sentLoad{q.Load, time.Now()}
	g.mu.Unlock()
	// All hosts ask at about the same time, and a caller that leaves must not fail the others.
	shared, err, _ := g.measuring.Do(q.Service, func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
		defer cancel()
		return g.measure(ctx, q.Service)
	})
	reading, _ := shared.(peer.GaugeReading)
	reading.Load = g.totalLoad(q.Service)
	return reading, err
}

func (g *Gauge) totalLoad(service string) (total peer.SiteLoad) {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.loads, func(_ source, l sentLoad) bool { return time.Since(l.at) > loadMaxAge })
	for from, l := range g.loads {
		if from.service == service {
			total.Responses += l.Responses
			total.Work += l.Work
			total.Offered += l.Offered
			total.Open += l.Open
		}
	}
	return total
}

// isForeign reports whether a site's accept queues belong to callers that bypass nginx. Those would take the place
// of each request that nginx holds. That is so once most of the waiting connections cannot be nginx's, and for as
// long as any cannot. Each instance's health check may be waiting too.
func (g *Gauge) isForeign(service string, r peer.GaugeReading) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	maps.DeleteFunc(g.foreign, func(_ string, at time.Time) bool { return time.Since(at) > loadMaxAge })
	_, was := g.foreign[service]
	others := r.Waiting - r.Load.Open - r.Instances
	is := others > r.Load.Open || (was && others > 0)
	if is {
		g.foreign[service] = time.Now()
	}
	return is
}

// serving returns the instances of a service that get requests.
func serving(c state.Cluster, service string) (all []state.Instance) {
	for i := range c.Of(service) {
		if i.Phase == state.Ready && i.Unhealthy == "" && i.Avoided == "" && !c.OnLostHost(i) {
			all = append(all, i)
		}
	}
	return all
}

// measure measures some of this host's instances of a service. It fails only if none can be measured.
func (g *Gauge) measure(ctx context.Context, service string) (reading peer.GaugeReading, err error) {
	c, _ := g.Cluster.Current()
	own := slices.DeleteFunc(serving(c, service), func(i state.Instance) bool { return i.Host != g.Host })
	rand.Shuffle(len(own), func(a, b int) { own[a], own[b] = own[b], own[a] })
	found, err := each(own[:min(len(own), mostMeasured)], func(i state.Instance) (sample.Saturation, error) {
		return g.Measure(ctx, i.ID)
	})
	for _, s := range found {
		weight := float64(len(own)) / float64(len(found))
		reading.Instances += weight
		reading.Waiting += weight * float64(s.Waiting)
		if s.Queued {
			reading.Queued += weight
		}
		if s.Queued || s.ShortOfCPU {
			reading.Full += weight
		}
	}
	return reading, err
}

// collect sums the readings of all hosts that respond. It fails only if none does.
func (g *Gauge) collect(ctx context.Context, c state.Cluster, q peer.GaugeQuery) (total peer.GaugeReading, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	hosts := map[string]bool{}
	for _, i := range serving(c, q.Service) {
		hosts[i.Host] = true
	}
	readings, err := each(slices.Sorted(maps.Keys(hosts)), func(name string) (peer.GaugeReading, error) {
		if name == g.Host {
			return g.Read(ctx, q)
		}
		host, known := c.Hosts.Get(name)
		if !known || g.Peers == nil {
			return peer.GaugeReading{}, fmt.Errorf("host %s is unknown", name)
		}
		return g.Peers.Gauge(ctx, host.Peer, q)
	})
	for _, r := range readings {
		total.Instances += r.Instances
		total.Queued += r.Queued
		total.Full += r.Full
		total.Waiting += r.Waiting
		// Each host has the sum of the same loads, unless it has missed one.
		if r.Load.Responses >= total.Load.Responses {
			total.Load = r.Load
		}
	}
	return total, err
}

// each calls f concurrently, and returns the results of the calls that succeed. It fails only if all do.
func each[In, Out any](all []In, f func(In) (Out, error)) (succeeded []Out, err error) {
	results, errs := make([]Out, len(all)), make([]error, len(all))
	var calls sync.WaitGroup
	for n, in := range all {
		calls.Go(func() { results[n], errs[n] = f(in) })
	}
	calls.Wait()
	for n, result := range results {
		if errs[n] == nil {
			succeeded = append(succeeded, result)
		}
	}
	if len(succeeded) == 0 {
		return nil, errors.Join(errs...)
	}
	return succeeded, nil
}
