package rig_test

import (
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/demo"
)

// runs starts a daemon on a compose file.
func runs(t *testing.T, binary, file string) *site {
	t.Helper()
	s := lay(t, binary, "1s")
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	return s
}

// decides waits for a decision about a service.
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

// TestAFootprintDoesNotKeepAServiceAtItsMaximum has instances that always use two thirds of
// their memory.
func TestAFootprintDoesNotKeepAServiceAtItsMaximum(t *testing.T) {
	binary, _ := build(t)
	s := runs(t, binary, `services:
  backend:
    image: `+buildApp(t)+`
    environment: {HOLD_MIB: "170"}
    deploy: {resources: {limits: {cpus: "1", memory: 256M}}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
    x-autoscale:
      min: 1
      max: 2
      cpu: {scale_out_above: 80%, scale_in_below: 50%}
      memory: {scale_out_above: 50%, scale_in_below: 30%}
      warm_up: 1s
      scale_in: {window: 2s, stabilization: 2s, cooldown: 1s}
`)
	s.decides("backend", 2, autoscale.ReasonAtMax)
	s.decides("backend", 1, autoscale.ReasonAtMin)
}

// TestAServiceGrowsBesideOneThatFillsTheHost has a worker without a limit use all CPUs.
func TestAServiceGrowsBesideOneThatFillsTheHost(t *testing.T) {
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

// TestClientsThatGiveUpAreLoad has a service that answers nothing before its clients time out.
func TestClientsThatGiveUpAreLoad(t *testing.T) {
	binary, _ := build(t)
	image := buildApp(t)
	for name, threshold := range map[string]string{"requests": "{per_instance: 2/s}", "latency": "{p95: 50ms}"} {
		t.Run(name, func(t *testing.T) {
			s := runs(t, binary, `services:
  backend:
    image: `+image+`
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
    x-autoscale: {min: 1, max: 2, warm_up: 1s, `+name+`: `+threshold+`}
`)
			s.ready(1)
			load, err := demo.NewLoad(demo.LoadOptions{URL: "http://" + s.Public + "/hang", Open: true, Rate: 10, Timeout: 300 * time.Millisecond})
			if err != nil {
				t.Fatal(err)
			}
			var clients sync.WaitGroup
			clients.Go(func() { load.Run(t.Context()) })
			t.Cleanup(clients.Wait)
			s.decides("backend", 2, autoscale.ReasonAtMax)
		})
	}
}
