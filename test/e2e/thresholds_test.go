package e2e_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// staysAtOne waits until the sentence about a service has or lacks a text, and fails if the service scales out.
func (s *site) staysAtOne(service, text string, has bool) {
	s.t.Helper()
	s.eventually("wait for the decision about "+text, func() string {
		d, err := s.Client.Service(s.ctx, service)
		if err == nil && d.Service.Desired > 1 {
			s.t.Fatalf("it scaled out: %s", d.Service.Sentence)
		}
		if err != nil || strings.Contains(d.Service.Sentence, text) != has {
			return fmt.Sprintf("%q, %v", d.Service.Sentence, err)
		}
		return ""
	})
}

// The worker holds two thirds of its memory, and its health check fills the CPU limit for three seconds.
func TestIdleWorkerDoesNotScaleOut(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s := runs(t, binary, `services:
  worker:
    image: `+buildApp(t)+`
    environment: {HOLD_MIB: "42"}
    volumes: [`+hostTools+`]
    healthcheck: {test: [CMD-SHELL, "timeout 3 sh -c 'while :; do :; done'; true"], interval: 5s}
    deploy: {resources: {limits: {cpus: "0.2", memory: 64M}}}
    x-autoscale:
      min: 1
      max: 6
      cpu: {scale_out_above: 70%, scale_in_below: 30%}
      memory: {scale_out_above: 50%, scale_in_below: 30%}
      warm_up: 1s
      scale_in: {window: 2s}
`)
	for range 2 {
		s.staysAtOne("worker", "cpu for health checks", true)
		s.staysAtOne("worker", "cpu for health checks", false)
	}
	s.staysAtOne("worker", "hold regardless of load", true)
}

// The worker computes for a few seconds, and then fills its memory between two samples.
func TestKillForMemoryScalesOut(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := runs(t, binary, `services:
  worker:
    image: `+image+`
    entrypoint: [/bin/sh, -c, "timeout 8 sh -c 'while :; do :; done'; exec tail /dev/zero"]
    volumes: [`+hostTools+`]
    memswap_limit: 16M
    deploy: {resources: {limits: {cpus: "0.2", memory: 16M}}}
    x-autoscale: {min: 1, max: 2, warm_up: 1s, memory: {scale_out_above: 80%, scale_in_below: 50%}}
`)
	s.event(state.EventScaledOut, "ran out of memory under load")
}
