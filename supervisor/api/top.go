package api

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	topPeriod  = 5 * time.Minute
	topTimeout = 10 * time.Second
	topRows    = 20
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
	return get[Top](ctx, c, "v1/services/"+url.PathEscape(service)+"/top", url.Values{"by": {by}})
}

func (s *server) top(r *http.Request) (any, error) {
	name := r.PathValue("name")
	by := cmp.Or(r.URL.Query().Get("by"), traffic.ByRoute)
	if err := traffic.CheckRanking(by); err != nil {
		return nil, invalid("by %v", err)
	}
	c, _ := s.backend.Current()
	service, ok := c.Service(name)
	if !ok || !callerOf(r).selection.includes(service.Project) {
		return nil, noService(name)
	}
	if service.Ingress == nil {
		return nil, noIngress(name)
	}
	since := s.Now().Add(-topPeriod)
	all, missing := s.tallyHosts(r.Context(), c, LogQuery{Nginx: traffic.LogPrefix + by, Service: name, Since: since})
	top := Top{
		Service: name, By: by, Since: since, Requests: all.Total.Requests, Seconds: all.Total.Seconds,
		Rows: []TopRow{}, Truncated: all.Truncated, Missing: missing,
	}
	for _, g := range all.Top(topRows) {
		top.Rows = append(top.Rows, TopRow{Name: g.Name, Requests: g.Requests, Seconds: g.Seconds, Share: g.Seconds / cmp.Or(top.Seconds, 1)})
	}
	return top, nil
}

func noIngress(service string) error {
	return &Error{Status: http.StatusConflict, Message: "nginx sends no requests to " + service, Hint: "nginx only sends requests to services with x-ingress"}
}

// tallyHosts queries all hosts concurrently. missing is as in Top.
func (s *server) tallyHosts(ctx context.Context, c state.Cluster, q LogQuery) (all traffic.Ranking, missing map[string]string) {
	ctx, cancel := context.WithTimeout(ctx, topTimeout)
	defer cancel()
	missing = map[string]string{}
	var mu sync.Mutex
	var queries sync.WaitGroup
	for h := range c.Hosts.Values() {
		queries.Go(func() {
			tally, err := s.tallyHost(ctx, h, q)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				missing[h.Name] = err.Error()
				return
			}
			all.Merge(tally)
		})
	}
	queries.Wait()
	return all, missing
}

func (s *server) tallyHost(ctx context.Context, h state.Host, q LogQuery) (traffic.Ranking, error) {
	if h.IsLost() {
		return traffic.Ranking{}, errors.New("the host is lost")
	}
	q.Host = h.Name
	var out bytes.Buffer
	if err := s.backend.Logs(ctx, q, &out, io.Discard); err != nil {
		return traffic.Ranking{}, err
	}
	return traffic.DecodeRanking(&out)
}
