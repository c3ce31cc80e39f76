package traffic

import (
	"slices"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// This file measures what the clients of a service get: one response per request,
// whether an instance or nginx produced it.
//
// This differs from the traffic of the service's instances, which lacks nginx's own
// responses (cached and static files, redirects, rate limits, and the 503 of a service
// that is down) and includes attempts that nginx retried. Metrics, charts and alerts
// describe clients. Scaling, passive health checks and the judgment of releases use only
// the instances' traffic.
//
// In reports and rounds, the services' entries share a map with the instances' entries.
// Only wire.go has that encoding.

// History columns of a service. Their names are sent between hosts and must never change.
const (
	// ColumnForwarded is the number of requests per second that nginx sent to instances.
	ColumnForwarded = "forwarded"
	// ColumnServing is the number of instances that are ready and healthy.
	ColumnServing = "serving"
	// ColumnUp is the fraction of time with at least one such instance. It is unknown
	// while the service is not expected to serve.
	ColumnUp = "up"
)

// Totals maps service name to the responses that the service's clients got.
type Totals map[string]accesslog.Counts

// Rates is a service's current traffic.
type Rates struct {
	// Requests and Errors are per second.
	Requests, Errors float64
	// P95 is the 95th percentile response time in seconds, or 0 if no instance responded.
	P95 float64
}

// RatesOf returns a service's current traffic. A request counts once it has ended, so one that waits is not yet a success.
func RatesOf(samples map[string]autoscale.Sample, service string) Rates {
	s := decodeSample(samples, service)
	return Rates{Requests: s.Use[autoscale.Requests], Errors: s.Errors, P95: s.Use[autoscale.LatencyP95]}
}

// FirstStart reports whether no instance of a service has become ready since the service
// was added or started. It returns false if the state no longer has that event.
func FirstStart(c state.Cluster, service string) (first bool) {
	heldAtZero := false
	for e := range c.Events.Values() {
		switch {
		case e.Change != nil && e.Kind != state.EventCanaryStarted:
			first = first || slices.Contains(e.Change.Added, service)
		case e.Service != service:
		case e.Kind == state.EventHeld:
			first = first || e.Was == 0
			heldAtZero = e.Count == 0
		case e.Kind == state.EventReleased:
			first = first || heldAtZero
			heldAtZero = false
		case e.Kind == state.EventServiceStarted, e.Kind == state.EventScaledOut && e.Decision != nil && e.Decision.From == 0:
			first = true
		case e.Kind == state.EventInstanceReady, e.Kind == state.EventContainerAdopted:
			first = false
		}
	}
	return first
}
