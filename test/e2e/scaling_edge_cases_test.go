package e2e_test

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// runs starts a daemon with a compose file.
func runs(t *testing.T, binary, file string) *site {
	t.Helper()
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

// decides waits for a scaling decision with the given count and reason.
func (s *site) decides(service string, count int, reason autoscale.Reason) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("wait for %d of %s, %s", count, service, reason), func() string {
		d, err := s.Client.Service(s.ctx, service)
		if err != nil || d.Service.Desired != count || d.Service.Reason != reason {
			return fmt.Sprintf("%q, %v", d.Service.Sentence, err)
		}
		return ""
	})
}

// The instances are always busy, and always use two thirds of their memory limit.
func TestScaleInDespiteFixedMemoryFootprint(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s := runs(t, binary, `services:
  backend:
    image: `+buildApp(t)+`
    environment: {HOLD_MIB: "170", BUSY_THREADS: "1"}
    deploy: {resources: {limits: {cpus: "0.2", memory: 256M}}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
    x-autoscale:
      min: 1
      max: 2
      requests: {per_instance: 100/s}
      memory: {scale_out_above: 50%, scale_in_below: 30%}
      # Longer than frames are kept for the windows below.
      warm_up: 5s
      scale_in: {window: 2s, stabilization: 2s, cooldown: 1s}
`)
	s.decides("backend", 2, autoscale.ReasonAtMax)
	s.decides("backend", 1, autoscale.ReasonAtMin)
}

// TestScaleOutAlongsideServiceThatFillsHost has a worker without a limit use all CPUs.
// It is not parallel, because a full host keeps the services of other tests from scaling out.
func TestScaleOutAlongsideServiceThatFillsHost(t *testing.T) {
	testenv.Full(t)
	binary, _ := build(t)
	s := runs(t, binary, fmt.Sprintf(`services:
  worker:
    image: %[1]s
    environment: {BUSY_THREADS: "%[2]d"}
  backend:
    image: %[1]s
    environment: {BUSY_THREADS: "1"}
    deploy: {resources: {limits: {cpus: "0.1"}}}
    # The host is known to be full before the warm-up ends.
    x-autoscale: {min: 1, max: 2, warm_up: 10s}
`, buildApp(t), runtime.NumCPU()))
	s.ready(1 + 2)
}

// The service never responds before its clients time out.
func TestScaleOutCountsClientTimeouts(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	image := buildApp(t)
	for name, threshold := range map[string]string{"requests": "{per_instance: 2/s}", "latency": "{p95: 50ms}"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := runs(t, binary, `services:
  backend:
    image: `+image+`
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
    x-autoscale: {min: 1, max: 2, warm_up: 1s, `+name+`: `+threshold+`}
`)
			s.ready(1)
			defer s.impatient("/hang", 10, 300*time.Millisecond)()
			if name == "latency" {
				// A missed objective adds one instance here, and calls for no more.
				s.event(state.EventScaledOut, "misses its objective of 50 ms")
				return
			}
			s.decides("backend", 2, autoscale.ReasonAtMax)
		})
	}
}

// impatient sends rate requests per second with the given client timeout until
// stop is called.
func (s *site) impatient(path string, rate float64, timeout time.Duration) (stop func()) {
	s.t.Helper()
	load, err := demo.NewLoad(demo.LoadOptions{URL: "http://" + s.Public + path, Open: true, Rate: rate, Timeout: timeout})
	if err != nil {
		s.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(s.ctx)
	var clients sync.WaitGroup
	clients.Go(func() { load.Run(ctx) })
	return func() { cancel(); clients.Wait() }
}

// The release passes its health check but never responds to clients. The test runs alone, because
// missing responses do not count against a canary while its host is overloaded.
func TestACanaryThatHangsIsRemoved(t *testing.T) {
	testenv.Full(t)
	binary, _ := build(t)
	file := `services:
  backend:
    image: ` + buildApp(t) + `
    x-ingress: {hosts: [_], port: 4000, balance: round_robin, health: {path: /up}}
`
	s := runs(t, binary, file)
	s.event(state.EventReleaseHealthy, "revision 1")
	defer s.impatient("/cart", 40, 3*time.Second)()
	s.deploys(file+"    environment: {HANGS_AT: /cart}\n", 0, "the canary receives", "--canary", "40%")
	s.event(state.EventCanaryFailed, "requests got no response")
}

// Requests queue up until nginx runs out of connections.
func TestAFullNginxIsReported(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s := runs(t, binary, `services:
  backend:
    image: `+buildApp(t)+`
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
    x-autoscale: {min: 1, max: 2, warm_up: 1s, requests: {per_instance: 1000/s}}
`)
	s.ready(1)
	s.answers()
	conf := filepath.Join(s.Dir, "nginx", "nginx.conf")
	text, err := os.ReadFile(conf)
	if err != nil {
		t.Fatal(err)
	}
	text = bytes.Replace(text, []byte("worker_connections 4096"), []byte("worker_connections 40"), 1)
	if err := os.WriteFile(conf, text, 0o644); err != nil {
		t.Fatal(err)
	}
	s.foreignReload()
	stop := s.impatient("/hang", 20, 5*time.Second)
	defer stop()
	s.event(state.EventProblemRaised, "is refusing requests: a worker has used all 40 worker_connections")
	s.eventually("wait for the decider to distrust the count of requests", func() string {
		if d, err := s.Client.Decision(s.ctx, "backend"); err != nil || d.Latest == nil || !d.Latest.Blind {
			return fmt.Sprintf("%+v, %v", d.Latest, err)
		}
		return ""
	})
	stop()
	s.event(state.EventProblemCleared, "is refusing requests", wait.Within(slowTimer))
}
