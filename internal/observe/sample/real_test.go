package sample

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

func targetOf(c agent.Container) Target {
	return Target{Instance: c.Instance, Container: c.ID, PID: c.PID, CPULimit: c.CPULimit, MemoryLimit: c.MemoryLimit}
}

// streaming adapts an engine to a Source.
func streaming(e *enginetest.Env) Source {
	return SourceFunc(func(ctx context.Context, id string, f func(Reading)) error {
		return e.StatsStream(ctx, id, func(s docker.Stat) { f(Reading(s)) })
	})
}

// settled samples repeatedly until the container has a sample.
func settled(t *testing.T, s *Sampler, target Target) autoscale.Sample {
	t.Helper()
	var got autoscale.Sample
	wait.Until(t, "a sample", wait.True(func() (ok bool) {
		got, ok = one(t, s, time.Now(), target)
		return ok
	}), wait.Every(time.Second))
	return got
}

func TestABusyContainer(t *testing.T) {
	e := kit.New(t)
	spec := e.Container("burn")
	spec.Resources = state.Resources{CPULimit: .2, MemoryLimit: 64 << 20}
	c := e.Run(e.Launch(spec))
	for name, o := range map[string]Options{
		"from its control group":   {},
		"from the engine's stream": {Cgroup: t.TempDir(), Source: streaming(e)},
	} {
		t.Run(name, func(t *testing.T) {
			s, err := New(o)
			if err != nil {
				t.Fatal(err)
			}
			defer s.Close()
			// On a busy host, the container sometimes gets less than its limit
			// and is not throttled.
			var got autoscale.Sample
			time.Sleep(time.Second)
			wait.Until(t, "the burner is throttled", func(context.Context) error {
				got = settled(t, s, targetOf(c))
				if got.Use[autoscale.CPU] > 1.7 || got.CPUCores > .34 || got.Throttled > 1 {
					t.Fatalf("a burner at 0.2 cores: %+v", got)
				}
				return wait.Expect(got.Use[autoscale.CPU] >= .3 && got.CPUCores >= .06 && got.Throttled > 0, "got %+v", got)
			}, wait.Every(time.Second))
			if got.Use[autoscale.Memory] <= 0 || got.Use[autoscale.Memory] > 1 || got.MemoryBytes == 0 {
				t.Errorf("got %+v", got)
			}
		})
	}
}

func TestALiveUpdateAndARestart(t *testing.T) {
	e := kit.New(t)
	spec := e.Container("hold", "20")
	spec.Resources = state.Resources{CPULimit: .5, MemoryLimit: 128 << 20}
	c := e.Run(e.Launch(spec))
	s, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	var before autoscale.Sample
	for before.MemoryBytes < 20<<20 {
		before = settled(t, s, targetOf(c))
	}
	_, err = e.Docker.ContainerUpdate(t.Context(), c.ID, container.UpdateConfig{Memory: 64 << 20, MemorySwap: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	// The limit is not read on every sample.
	ratio := 1.0
	for n := 0; n < 3*limitsEvery && ratio < 1.5; n++ {
		time.Sleep(time.Second)
		after := settled(t, s, targetOf(c))
		ratio = after.Use[autoscale.Memory] / before.Use[autoscale.Memory] * float64(before.MemoryBytes) / float64(after.MemoryBytes)
	}
	if ratio < 1.99 || ratio > 2.01 {
		t.Errorf("half the limit makes the use %.2f times of what it was", ratio)
	}
	// After a manual restart, the container has a new process.
	timeout := 0
	if err := e.Docker.ContainerRestart(t.Context(), c.ID, container.StopOptions{Timeout: &timeout}); err != nil {
		t.Fatal(err)
	}
	if _, err := s.Sample(t.Context(), time.Now(), []Target{targetOf(c)}); err == nil {
		t.Error("the old process is measured")
	}
	if c, err = e.Inspect(t.Context(), c.ID); err != nil {
		t.Fatal(err)
	}
	settled(t, s, targetOf(c))
	if err := e.Stop(t.Context(), c.ID, 0); err != nil {
		t.Fatal(err)
	}
	var te *TargetError
	if _, err := s.Sample(t.Context(), time.Now(), []Target{targetOf(c)}); !errors.As(err, &te) || te.Instance != c.Instance {
		t.Errorf("a container that ended: %v", err)
	}
}
