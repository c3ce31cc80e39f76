package e2e_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

// overloadFile takes the service's name, image, variables and scaling keys.
const overloadFile = `services:
  %s:
    image: %s
    environment: {SHOP: "1", %s}
    %s
    x-ingress: {hosts: [_], port: 4000, health: {path: /health}}
`

// With these variables, an instance serves 10 requests per second.
const (
	twoWorkers = `WORKERS: "2"`
	busyCPU    = `BURN_MS: "20"`
)

func scalesUpTo(most int, more string) string {
	return fmt.Sprintf("x-autoscale: {min: 2, max: %d, in_flight: {per_instance: 2}%s}", most, more)
}

// BenchmarkOverload counts the requests that two instances complete during a surge, through supervisord's
// nginx and through a HAProxy that knows their capacity. Each proxy has its own instances.
func BenchmarkOverload(b *testing.B) {
	const fixed, slowStart = "deploy: {replicas: 2}", twoWorkers + `, START_SECONDS: "10"`
	const limited = `deploy: {replicas: 2, resources: {limits: {cpus: "0.2"}}}`
	const defaults = `x-autoscale: {min: 2, max: 16}
    deploy: {resources: {limits: {cpus: "0.5"}}}`
	for _, c := range []struct {
		name, variables, scaling string
		usual, peak              float64
	}{
		{"16", twoWorkers, fixed, 12, 16},
		{"30", twoWorkers, scalesUpTo(2, ""), 12, 30},
		{"60", twoWorkers, fixed, 12, 60},
		{"100", twoWorkers, fixed, 12, 100},
		{"cpu30", busyCPU, limited, 10, 30},
		{"cpu100", busyCPU, limited, 10, 100},
		{"surge", slowStart, scalesUpTo(8, ""), 6, 48},
		{"surge-default", twoWorkers, defaults, 10, 60},
	} {
		for _, proxy := range []string{"ours", "haproxy"} {
			if strings.HasPrefix(c.name, "surge") && proxy == "haproxy" {
				continue // the autoscaler does not see HAProxy's queue
			}
			b.Run(proxy+"-"+c.name, func(b *testing.B) {
				m := newMishapRig(b, 0)
				m.name = "shop-" + strings.ToLower(rand.Text()[:6])
				m.port = 4000
				m.check(m.WriteCompose(fmt.Sprintf(overloadFile, m.name, buildApp(b), c.variables, c.scaling)))
				m.check(m.Start(m.ctx))
				m.ready(2)
				m.event(state.EventReleaseHealthy, "")
				address := m.Public
				if proxy == "haproxy" {
					m.tuning = "maxconn 2\n    timeout queue 2s"
					address = m.startHAProxy()
				}
				m.measureSurge(address, c.usual, c.peak)
			})
		}
	}
}

func (m *mishapRig) measureSurge(address string, usual, peak float64) {
	load := m.traffic
	load.Addresses = []string{address}
	load.Next = arrivals.Shop
	load.Schedule = arrivals.Schedule{{Rate: usual, For: *mishapLead}, {Rate: peak, For: *mishapDuration}, {Rate: usual, For: *mishapLead}}
	start := time.Now().Add(*mishapLead)
	end := start.Add(*mishapDuration)
	var completed, failed, lastFailure float64
	results := load.Run(m.ctx)
	for _, r := range results {
		if at := r.Start.Add(r.Duration); r.Harm(load.Timeout) != "" {
			failed++
			lastFailure = max(0, r.Start.Sub(end).Seconds())
		} else if at.After(start) && at.Before(end) {
			completed++
		}
	}
	m.b.ReportMetric(0, "ns/op")
	m.b.ReportMetric(completed/mishapDuration.Seconds(), "completed/s")
	m.b.ReportMetric(failed, "failed")
	m.b.ReportMetric(100*float64(len(results.Hurt(time.Second)))/float64(len(results)), "late-%")
	m.b.ReportMetric(lastFailure, "recovery-s")
	m.logEvents(start)
}

func TestOverloadScalesOutAndNamesItsLimit(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	s := pathSite{site: newSite(t, binary, "")}
	s.name = "crowded"
	s.check(s.WriteCompose(fmt.Sprintf(overloadFile, s.name, buildApp(t), twoWorkers, scalesUpTo(3, ""))))
	s.check(s.Start(s.ctx))
	s.ready(2)
	load := arrivals.Load{
		Addresses: []string{s.Public}, Next: arrivals.Shop, Timeout: 5 * time.Second,
		Schedule: arrivals.Schedule{{Rate: 8, For: 3 * time.Second}, {Rate: 60, For: 10 * time.Minute}},
	}
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(s.ctx)
	defer stop()
	running.Go(func() { load.Run(ctx) })
	s.eventually("wait for the problem", func() string {
		out, _ := s.command("", "status")
		text := strings.Join(strings.Fields(out), " ")
		if strings.Contains(text, "the load needs about") && strings.Contains(text, "x-autoscale.max limits it to 3") {
			t.Log(out)
			return ""
		}
		return out
	})
}
