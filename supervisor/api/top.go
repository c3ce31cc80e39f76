package api

import (
	"context"
	"net/url"
	"time"
)

// Top ranks a service's recent requests by the time that its instances spent on them.
type Top struct {
	Service string `json:"service"`
	// By is route, agent or client.
	By    string    `json:"by"`
	Since time.Time `json:"since"`
	// Requests and Seconds are the totals, including the groups that Rows omits.
	Requests int      `json:"requests"`
	Seconds  float64  `json:"seconds"`
	Rows     []TopRow `json:"rows"`
	// Truncated reports whether a host read only the latest part of the period.
	Truncated bool `json:"truncated,omitempty"`
	// Missing maps each host whose requests are not included to the reason.
	Missing map[string]string `json:"missing,omitempty"`
}

// TopRow is one route, user agent or client.
type TopRow struct {
	Name     string  `json:"name"`
	Requests int     `json:"requests"`
	Seconds  float64 `json:"seconds"`
	// Share is the fraction of Top.Seconds.
	Share float64 `json:"share"`
}

// Top ranks a service's recent requests by route, agent or client.
func (c *Client) Top(ctx context.Context, service, by string) (Top, error) {
	return c.get[Top](ctx, "v1/services/"+url.PathEscape(service)+"/top", url.Values{"by": {by}})
}
