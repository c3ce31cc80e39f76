package e2e_test

import (
	"fmt"
	"io"
	"net"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// The application mostly waits and uses almost no CPU, so only request metrics
// reveal its load.
func TestAServiceThatOnlyWaitsScalesByItsRequests(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, image := build(t)
	for _, tc := range []struct{ threshold, says string }{
		{"in_flight: {per_instance: 4}", "requests in flight are at"},
		{"requests: {per_instance: 20/s}", "each instance gets"},
		{"metric: {path: /metrics, name: backend_requests_total, every: 1s, per_instance: 20}", "its custom metric is at"},
	} {
		t.Run(tc.threshold, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, binary, "1s")
			if err := s.WriteCompose(s.file(image, `WORK_MS: "0", WAIT: 200ms`, `    deploy: {replicas: 1, resources: {limits: {cpus: "0.25", memory: 128M}}}
    x-autoscale:
      min: 1
      max: 4
      `+tc.threshold+`
      warm_up: 1s
      scale_in: {window: 2s, stabilization: 2s, cooldown: 1s, max_step: 50%}
`)); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(s.ctx); err != nil {
				t.Fatal(err)
			}
			s.ready(1)
			load, end := s.load(demo.LoadOptions{Open: true, Rate: 50})
			s.eventually("wait for it to scale out", func() string {
				if got := s.service(); got.Phases.Ready < 3 {
					return fmt.Sprintf("%d are ready: %s", got.Phases.Ready, got.Sentence)
				}
				return ""
			})
			if got := s.service(); got.CPU == nil || *got.CPU > 0.5 {
				t.Errorf("it should have hardly any use of CPU: %+v", got)
			}
			if err := load.SetRate(2); err != nil {
				t.Fatal(err)
			}
			s.ready(1)
			lossless(t, end())
			s.event(state.EventScaledOut, tc.says)
			s.event(state.EventScaledIn, tc.says)
		})
	}
}

// The workers receive no requests. They scale on the queue length reported by a
// command run in one of them.
func TestWorkersScaleByTheirQueue(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(fmt.Sprintf(`x-supervisor: {alerts: {metric_unknown: {for: 1s}}}
services:
  queue:
    image: %[1]s
    entrypoint: [redis-server, --save, "", --protected-mode, "no"]
    volumes: [`+hostTools+`]
  worker:
    image: %[1]s
    depends_on: [queue]
    volumes: [`+hostTools+`]
    x-autoscale:
      min: 1
      max: 4
      metric: {command: redis-cli -h queue llen jobs, every: 1s, per_instance: 10}
      warm_up: 1s
      scale_in: {window: 2s, stabilization: 2s, cooldown: 1s, max_step: 50%%}
`, image)); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	const queue = 1
	s.ready(queue + 1)
	redis := func(command string) {
		t.Helper()
		if out, code := s.in(nil, "queue", "sh", "-c", "redis-cli "+command); code != 0 {
			t.Fatalf("redis-cli %s ended with %d: %s", command, code, out)
		}
	}
	redis("lpush jobs $(seq 35)")
	s.ready(queue + 4)
	redis("ltrim jobs 0 4")
	s.ready(queue + 1)
	s.event(state.EventScaledOut, "its custom metric is at")
	redis("set jobs 1")
	s.eventually("be told that the metric cannot be read", func() string {
		out, _ := s.command("", "status")
		if !strings.Contains(out, "WRONGTYPE") {
			return out
		}
		return ""
	})
}

// TestQueuedRequestsAreShown sends seven long requests to two workers.
func TestQueuedRequestsAreShown(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(`services:
  workers:
    image: ` + buildApp(t) + `
    environment: {WORKERS: "2"}
    x-ingress: {hosts: [_], port: 4000, health: {path: /up, every: 10m}}
`); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.answers()
	shows := func(want string) {
		t.Helper()
		s.eventually("wait for "+want, func() string {
			if out, _ := s.command("", "top"); !strings.Contains(out, want) {
				return out
			}
			return ""
		})
	}
	for range 7 {
		c, err := net.Dial("tcp", s.Public)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, "GET /long?seconds=600 HTTP/1.1\r\nHost: a\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
	}
	shows("(5 queued)")
	s.eventually("wait for the record", func() string {
		a, err := api.Series(s.ctx, s.Client, url.Values{"service": {"workers"}, "metric": {"queued"}, "step": {"1s"}, "from": {time.Now().Add(-time.Minute).UTC().Format(time.RFC3339)}})
		if err != nil || !slices.Contains(a.Series[0].Points, 5) {
			return fmt.Sprint(a.Series, err)
		}
		return ""
	})
}
