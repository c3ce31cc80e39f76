package peer

import (
	"context"
	"log/slog"
	"net/http"
)

const pathGauge = "/rpc/v1/gauge"

// Gauge measures whether this host's instances of a site are full.
type Gauge interface {
	Read(ctx context.Context, q GaugeQuery) (GaugeReading, error)
}

// GaugeQuery names a site, the host that asks, and the site's load on that host.
type GaugeQuery struct {
	Service string   `json:"service"`
	Host    string   `json:"host"`
	Load    SiteLoad `json:"load"`
}

// SiteLoad has a site's rates per second. Work and Offered are the seconds that the responses and the
// requests usually take.
type SiteLoad struct {
	Responses float64 `json:"responses"`
	Work      float64 `json:"work"`
	Offered   float64 `json:"offered"`
	// Open is no rate, but the number of requests that are in the instances.
	Open float64 `json:"open"`
}

// GaugeReading counts a site's instances on a host. The counts are estimates if only some were measured.
type GaugeReading struct {
	Instances float64 `json:"instances"`
	// Queued counts those with an accept queue, and Full also those that are short of CPU.
	Queued float64 `json:"queued"`
	Full   float64 `json:"full"`
	// Waiting counts the connections in the accept queues whose clients have not left.
	Waiting float64 `json:"waiting"`
	// Load is the sum of the loads in all hosts' recent queries.
	Load SiteLoad `json:"load"`
}

func serveGauge(mux *http.ServeMux, log *slog.Logger, g Gauge) {
	if g != nil {
		serve(mux, log, pathGauge, func(r *http.Request, q GaugeQuery) (GaugeReading, error) { return g.Read(r.Context(), q) })
	}
}

// Gauge calls [Gauge.Read] on the host at address.
func (c *Client) Gauge(ctx context.Context, address string, q GaugeQuery) (GaugeReading, error) {
	return call[GaugeReading](ctx, c, address, pathGauge, q)
}
