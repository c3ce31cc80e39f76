package agent

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// slowStops records when each hook and stop starts. A hook takes a second and fails, and a stop takes its grace period.
type slowStops struct {
	Lifecycle
	began time.Time
	mu    sync.Mutex
	calls []string
}

func (s *slowStops) note(ctx context.Context, call string, lasts time.Duration) error {
	s.mu.Lock()
	s.calls = append(s.calls, fmt.Sprint(call, " at ", time.Since(s.began)))
	s.mu.Unlock()
	return ctxtime.Sleep(ctx, lasts)
}

func (s *slowStops) Stop(ctx context.Context, id string, grace time.Duration) error {
	return s.note(ctx, "stop "+id, grace)
}

func (s *slowStops) hook(ctx context.Context, id string, _ state.Hook, _ io.Writer) (int, error) {
	return 1, s.note(ctx, "hook "+id, time.Second)
}

func TestShutdown(t *testing.T) {
	for grace, want := range map[time.Duration]string{
		5 * time.Second: "hook worker at 0s, stop api at 6s, stop worker at 1s",
		time.Hour:       "hook worker at 0s, stop worker at 1s",
	} {
		synctest.Test(t, func(t *testing.T) {
			c := state.New()
			c.Spec.Services = map[string]state.Service{
				"worker": {
					DependsOn: []state.Dependency{{Service: "migrate"}},
					Container: state.Container{StopGrace: grace, PreStop: []state.Hook{{Command: []string{"quiet"}}}},
				},
				"migrate": {DependsOn: []state.Dependency{{Service: "api"}}},
				"api":     {DependsOn: []state.Dependency{{Service: "db"}}},
			}
			var containers []Container
			for _, name := range []string{"api", "db", "other", "worker"} {
				c.Instances = c.Instances.Put(name, state.Instance{ID: name, Name: name, Service: name, Phase: state.Ready})
				containers = append(containers, Container{ID: name, Instance: name, Running: true})
			}
			e := &slowStops{began: time.Now()}
			s := Shutdown{Engine: e, RunHook: e.hook}
			if !s.Plan(c, containers) {
				t.Fatal("nothing is planned")
			}
			err := s.Run(t.Context())
			if got := strings.Join(slices.Sorted(slices.Values(e.calls)), ", "); got != want || time.Since(e.began) > ShutdownLimit {
				t.Errorf("got %q after %s, want %q", got, time.Since(e.began), want)
			}
			if !strings.Contains(fmt.Sprint(err), "worker: its pre_stop hook failed") {
				t.Errorf("got %v", err)
			}
		})
	}
}
