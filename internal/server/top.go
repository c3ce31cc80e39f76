package server

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	topPeriod  = 5 * time.Minute
	topTimeout = 10 * time.Second
	topRows    = 20
)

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
	all, missing := s.tallyHosts(r.Context(), c, api.LogQuery{Nginx: traffic.LogPrefix + by, Service: name, Since: since})
	top := api.Top{
		Service: name, By: by, Since: since, Requests: all.Total.Requests, Seconds: all.Total.Seconds,
		Rows: []api.TopRow{}, Truncated: all.Truncated, Missing: missing,
	}
	for _, g := range all.Top(topRows) {
		top.Rows = append(top.Rows, api.TopRow{Name: g.Name, Requests: g.Requests, Seconds: g.Seconds, Share: g.Seconds / cmp.Or(top.Seconds, 1)})
	}
	return top, nil
}

func noIngress(service string) error {
	return &api.Error{Status: http.StatusConflict, Message: "nginx sends no requests to " + service, Hint: "nginx only sends requests to services with x-ingress"}
}

// tallyHosts queries all hosts concurrently. missing is as in Top.
func (s *server) tallyHosts(ctx context.Context, c state.Cluster, q api.LogQuery) (all traffic.Ranking, missing map[string]string) {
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

func (s *server) tallyHost(ctx context.Context, h state.Host, q api.LogQuery) (traffic.Ranking, error) {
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
