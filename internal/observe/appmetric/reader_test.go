package appmetric

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// scripted is a fake cluster and runtime whose commands print preset output.
type scripted struct {
	mu      sync.Mutex
	cluster state.Cluster
	prints  map[string]string
}

func (s *scripted) Current() (state.Cluster, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster, nil
}

func (s *scripted) Run(_ context.Context, container string, _ []string, stdout, _ io.Writer) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, runs := s.prints[container]
	if !runs {
		return 0, errors.New("it does not run")
	}
	_, err := io.WriteString(stdout, text)
	return 0, err
}

func (s *scripted) set(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func TestReadsInOneInstanceAndForgetsWhatIsOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		metric := state.OwnMetric{Command: []string{"llen"}, Shared: true, Every: 2 * time.Second}
		s := &scripted{cluster: state.New(), prints: map[string]string{"web-1": "4", "web-2": "5", "web-3": "6"}}
		s.cluster.Spec.Services = map[string]state.Service{"web": {Name: "web", OwnMetric: &metric}}
		for id, host := range map[string]string{"web-1": "a", "web-2": "a", "web-3": "b"} {
			s.cluster.Instances = s.cluster.Instances.Put(id, state.Instance{
				ID: id, Name: id, Service: "web", Host: host, Container: id, Phase: state.Ready,
			})
		}
		r := New(Options{Host: "a", Cluster: s, Runtime: s, Addresses: func() map[string]string { return nil }, Log: slog.New(slog.DiscardHandler)})
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() { defer close(done); _ = r.Run(ctx) }()
		expect := func(what string, after time.Duration, want map[string]float64, failure string) {
			t.Helper()
			synctest.Sleep(after)
			if got := r.Values(); !maps.Equal(got, want) {
				t.Errorf("%s: %v, want %v", what, got, want)
			}
			if got := r.Failures()["web"]; got != failure {
				t.Errorf("%s: failure %q, want %q", what, got, failure)
			}
		}
		expect("the first instance of this host is asked", time.Second, map[string]float64{"web-1": 4}, "")
		s.set(func() { s.prints["web-1"] = "8" })
		expect("the interval is not over", 500*time.Millisecond, map[string]float64{"web-1": 4}, "")
		expect("the interval is over", 2*time.Second, map[string]float64{"web-1": 8}, "")
		s.set(func() { delete(s.prints, "web-1") })
		expect("a failure leaves the last value for a while", 2*time.Second, map[string]float64{"web-1": 8}, "web-1: it does not run")
		expect("but not forever", 12*time.Second, nil, "web-1: it does not run")
		s.set(func() { s.cluster.Spec.Services = nil })
		expect("a service without a metric is forgotten", time.Second, nil, "")
		cancel()
		<-done
	})
}

func TestCounterIsReadAsRate(t *testing.T) {
	at := time.Unix(0, 0)
	first := measured{raw: 100, counter: true}.after(reading{}, at)
	if first.known {
		t.Errorf("%+v is known after a single reading", first)
	}
	second := measured{raw: 150, counter: true}.after(first, at.Add(5*time.Second))
	if !second.known || second.value != 10 {
		t.Errorf("%+v, want 10 in a second", second)
	}
	if restarted := (measured{raw: 3, counter: true}).after(second, at.Add(10*time.Second)); restarted.known {
		t.Errorf("%+v is known after a restart", restarted)
	}
}
