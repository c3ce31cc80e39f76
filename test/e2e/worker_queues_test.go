package e2e_test

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

const sleepingApp = `import time

def app(environ, start_response):
    time.sleep({"/batch": 0.2, "/query": 0.18}.get(environ["PATH_INFO"], 0.05))
    start_response("200 OK", [("Content-Length", "2")])
    return [b"ok"]
`

// getWithin reports whether a request succeeds before its client gives up.
func getWithin(ctx context.Context, url string, patience time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	_, err = io.Copy(io.Discard, resp.Body)
	return err == nil && resp.StatusCode == http.StatusOK
}

// startGunicorn starts a site with two instances of sleepingApp.
func startGunicorn(t *testing.T, name, workers, keys string) (pathSite, []api.Instance) {
	t.Helper()
	s := newPathSite(t, name)
	testenv.WriteFiles(t, s.shared, map[string]string{"sleeping.py": sleepingApp})
	s.define(keys + "\n    entrypoint: [" + testenv.Tool(t, "gunicorn") +
		`, --bind, ":4000", --workers, "` + workers + `", --worker-tmp-dir, /dev/shm, --chdir, /shared, "sleeping:app"]`)
	s.check(s.Start(s.ctx))
	instances := s.ready(2)
	s.answers()
	return s, instances
}

// visit sends requests at a rate for a period, and returns how many got no response within 8 seconds.
func (s pathSite) visit(path string, perSecond int, period time.Duration) (failed, sent int64) {
	var clients sync.WaitGroup
	var failures atomic.Int64
	tick := time.NewTicker(time.Second / time.Duration(perSecond))
	defer tick.Stop()
	for end := time.Now().Add(period); time.Now().Before(end); <-tick.C {
		sent++
		clients.Go(func() {
			if !getWithin(s.ctx, "http://"+s.Public+path, 8*time.Second) {
				failures.Add(1)
			}
		})
	}
	clients.Wait()
	return failures.Load(), sent
}

// A batch job fills the accept queues of Gunicorn without passing nginx. It would take the place of each
// visitor that nginx held.
func TestVisitorsDoNotWaitForAQueueOfDirectCallers(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	s, instances := startGunicorn(t, "batched", "2", "deploy: {replicas: 2}")
	s.visit("/", 12, 10*time.Second)
	var callers sync.WaitGroup
	defer callers.Wait()
	batch, endBatch := context.WithCancel(s.ctx)
	defer endBatch()
	for n := range 24 {
		callers.Go(func() {
			for batch.Err() == nil {
				getWithin(batch, "http://"+instances[n%2].Address+"/batch", time.Minute)
			}
		})
	}
	failed, sent := s.visit("/", 12, 50*time.Second)
	if t.Logf("%d of %d visitors have failed", failed, sent); failed > 0 {
		t.Fail()
	}
}

func TestWaitingRequestsAddInstancesUnderThresholds(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	s, _ := startGunicorn(t, "waiting", "4", `deploy: {resources: {limits: {cpus: "1", memory: 512m}}}
    x-autoscale: {min: 2, max: 12, cpu: {scale_out_above: 70%, scale_in_below: 30%}, memory: {scale_out_above: 80%, scale_in_below: 50%}}`)
	s.visit("/query", 14, 20*time.Second)
	failed, sent := s.visit("/query", 84, 45*time.Second)
	if t.Logf("%d of %d requests have failed, with %d instances", failed, sent, len(s.instances())); failed > sent/10 {
		t.Fail()
	}
	s.event(state.EventScaledOut, "requests are waiting")
}
