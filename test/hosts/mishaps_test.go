//go:build hosts

package hosts_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/arrivals"
)

var mishapDuration = flag.Duration("mishaps.duration", 40*time.Second, "how long TestMishaps counts requests after each mishap")

// mishapFile takes the prefix of the paths that fail.
const mishapFile = `services:
  web:
    image: mishaps:1
    environment: {SHOP: "1", START_SECONDS: "5", BROKEN: %q}
    deploy: {replicas: 3}
    x-ingress: {hosts: [_], port: 4000, health: {path: /health}}
`

// overloadFile takes the keys of timeouts. The CPU limit allows an instance about ten requests per second.
const overloadFile = `services:
  web:
    image: mishaps:1
    environment: {SHOP: "1", BURN_MS: "20"}
    deploy: {replicas: 3, resources: {limits: {cpus: "0.2"}}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /health}, timeouts: {%s}}
`

// TestMishaps logs how many requests a broken release and a sick instance hurt on three hosts, and how many an
// overloaded site completes. The requests are spread over all three nginx. See BenchmarkMishaps in test/e2e.
func TestMishaps(t *testing.T) {
	testenv.Full(t)
	s := bootMishaps(t)
	first := s.Hosts[0]
	s.deployText(first, fmt.Sprintf(mishapFile, ""))

	s.countHurt("a broken release", 1, func() { s.rollsBack(fmt.Sprintf(mishapFile, "/")) })
	s.countHurt("a sick instance", 1, func() { s.exec(first, "curl", "-fsS", "http://127.0.0.1/fall-sick?kind=fail") })
	s.Log(s.exec(first, "supervisord", "events"))

	s.deployText(first, fmt.Sprintf(overloadFile, ""))
	queued := s.overload()
	s.deployText(first, fmt.Sprintf(overloadFile, "queue: off"))
	plain := s.overload()
	s.Logf("five times the capacity: %.1f requests/s are completed with the queue, and %.1f without", queued, plain)
	if queued <= plain {
		s.Error("the queue does not help")
	}
}

// bootMishaps returns a cluster of three hosts that has the image mishaps:1.
func bootMishaps(t *testing.T) *scene {
	s := bootWith(t, 3, false)
	s.install()
	first := s.Hosts[0]
	join := strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "2"))
	for _, h := range s.Hosts[1:] {
		s.exec(h, join...)
	}
	s.eventually("three voters", 3*time.Minute, s.voters(3))
	s.must(first.Copy(s.Context(), s.build(module+"test/e2e/testdata/app", "app", ""), "/root/app", "755"))
	s.exec(first, "sh", "-c", `tar -cC /root app | docker import -c 'ENTRYPOINT ["/app"]' - mishaps:1`)
	return s
}

// rollsBack deploys a file whose release must fail.
func (s *scene) rollsBack(file string) {
	out, err := s.Hosts[0].Feed(s.Context(), strings.NewReader(file), "supervisord", "deploy", "-f", "-")
	if err == nil || !strings.Contains(err.Error(), "rolled back") {
		s.Fatalf("the release was not rolled back: %v\n%s", err, out)
	}
}

// overload sends 150 requests per second for a minute, and returns the good responses per second.
func (s *scene) overload() float64 {
	const lead, length = 20 * time.Second, time.Minute
	s.eventually("one instance on each host", 3*time.Minute, s.spread(1))
	load := s.shopLoad(arrivals.Schedule{{Rate: 12, For: lead}, {Rate: 150, For: length}})
	load.Next = func(*rand.Rand) arrivals.Request { return arrivals.Request{Path: "/"} }
	start := time.Now().Add(lead)
	completed := 0
	for _, r := range load.Run(s.Context()) {
		if at := r.Start.Add(r.Duration).Sub(start); r.Harm(load.Timeout) == "" && at > 0 && at < length {
			completed++
		}
	}
	return float64(completed) / length.Seconds()
}

func (s *scene) shopLoad(schedule arrivals.Schedule) arrivals.Load {
	load := arrivals.Load{Schedule: schedule, Timeout: 5 * time.Second, Next: arrivals.Shop, Seed: rand.Uint64()}
	for _, h := range s.Hosts {
		load.Addresses = append(load.Addresses, h.IP+":80")
	}
	return load
}

// countHurt causes a mishap under load once each host has a number of instances, and logs the hurt requests.
// The addresses of haproxies get the same requests.
func (s *scene) countHurt(name string, each int, mishap func(), haproxies ...string) {
	const lead, slow = 10 * time.Second, 2 * time.Second
	s.eventually("the instances are spread", 3*time.Minute, s.spread(each))
	load := s.shopLoad(arrivals.Schedule{{Rate: 30, For: time.Hour}})
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	loads := map[string]arrivals.Load{"supervisord": load}
	if load.Addresses = haproxies; len(haproxies) > 0 {
		loads["HAProxy"] = load
	}
	results := map[string]chan arrivals.Results{}
	for proxy, load := range loads {
		done := make(chan arrivals.Results, 1)
		results[proxy] = done
		go func() { done <- load.Run(ctx) }()
	}
	time.Sleep(lead)
	start := time.Now()
	mishap()
	time.Sleep(max(time.Until(start.Add(*mishapDuration)), 2*time.Second))
	stop()
	for proxy, done := range results {
		before, after := (<-done).Split(start)
		s.Logf("%s, %s: %s (before the mishap: %s)", name, proxy, after.Summary(slow), before.Summary(slow))
	}
}
