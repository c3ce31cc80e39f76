package docker_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
)

// answers reports whether a container responds to a request in time.
func answers(address string, within time.Duration) bool {
	client := http.Client{Timeout: within, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + address)
	if err != nil {
		return false
	}
	return resp.Body.Close() == nil
}

// pause pauses a container, with retries like the agent's. runc sometimes fails
// if a process is starting in the container at that moment.
func pause(t *testing.T, e *enginetest.Env, id string) {
	t.Helper()
	wait.Until(t, "pause "+id, func(ctx context.Context) error { return e.Pause(ctx, id) })
}

func TestPauseAndUnpause(t *testing.T) {
	e := kit.New(t)
	events := watching(t, e)
	spec := e.Container("serve", "80")
	// The container's own health check passes, and the next check is not due
	// soon.
	spec.Healthcheck = &state.Healthcheck{Test: []string{"CMD", "/server", "exit", "0"}, Interval: time.Second}
	c := e.Run(e.Published(spec))
	expect(t, events, c, agent.Event{Kind: agent.Started}, agent.Event{Kind: agent.HealthChanged, Health: agent.HealthHealthy})
	for range 2 { // The second call is a no-op.
		pause(t, e, c.ID)
	}
	expect(t, events, c, agent.Event{Kind: agent.Paused})
	paused, err := e.Inspect(t.Context(), c.ID)
	if err != nil || !paused.Paused || !paused.Running || paused.Health == agent.HealthUnhealthy {
		t.Errorf("paused: %+v, %v", paused, err)
	}
	if answers(c.Address, 300*time.Millisecond) {
		t.Error("it answers while it is paused")
	}
	for range 2 {
		if err := e.Unpause(t.Context(), c.ID); err != nil {
			t.Fatal(err)
		}
	}
	expect(t, events, c, agent.Event{Kind: agent.Unpaused})
	if !answers(c.Address, 30*time.Second) {
		t.Error("it does not answer when it goes on")
	}
	now, err := e.Inspect(t.Context(), c.ID)
	if err != nil || now.Paused || now.Health == agent.HealthUnhealthy {
		t.Errorf("it goes on: %+v, %v", now, err)
	}
	if err := e.Call(t.Context(), c.ID, []string{"/server", "exit", "0"}); err != nil {
		t.Error(err)
	}
	if err := e.Call(t.Context(), c.ID, []string{"/server", "exit", "3"}); err == nil || !strings.Contains(err.Error(), "exited with code 3") {
		t.Errorf("a command that fails gives %v", err)
	}
}

// A paused container that is stopped gets its signal and grace period like any
// other.
func TestAPausedContainerCanBeStopped(t *testing.T) {
	e := kit.New(t)
	c := e.Run(e.Published(e.Container("serve", "80")))
	// A container's main process ignores signals until it installs its
	// handlers.
	get(t, c.Address)
	pause(t, e, c.ID)
	if err := e.Stop(t.Context(), c.ID, time.Minute); err != nil {
		t.Fatal(err)
	}
	ended, err := e.Inspect(t.Context(), c.ID)
	if err != nil || ended.Running || ended.ExitCode != 0 {
		t.Errorf("it ended as %+v, %v", ended, err)
	}
	if err := e.Remove(t.Context(), c.ID); err != nil {
		t.Error(err)
	}
}
