package conformance_test

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// tool is docker compose or supervisord, with a directory for one project.
type tool struct {
	dir string
	// serviceLabel is the container label that holds the service's name.
	serviceLabel string
	// run runs up, down, stop SERVICE or start SERVICE, and returns the output.
	run func(ctx context.Context, file string, args ...string) (string, error)
	// notApplied returns the events about settings that were not applied. It is nil for
	// docker compose.
	notApplied func(ctx context.Context) (string, error)
}

func output(cmd *exec.Cmd) (string, error) {
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w:\n%s", strings.Join(cmd.Args[1:], " "), err, out)
	}
	return string(out), nil
}

// cleanupContext returns a context for cleanups, which run after t.Context is canceled.
func cleanupContext() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), 5*time.Minute)
}

// composeBinary returns the path of docker compose v2 for a scenario. Debian 13's version does not change,
// which suits recordings, but it has no hooks.
func composeBinary(t *testing.T, scenario string) string {
	t.Helper()
	if path := os.Getenv("SUPERVISORD_COMPOSE"); path != "" {
		return path
	}
	suite := "trixie"
	if scenario == "hooks" {
		suite = "forky"
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "../../.ci/compose", suite)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("get docker compose: %v: %s", err, &stderr)
	}
	return strings.TrimSpace(string(out))
}

func dockerCompose(t *testing.T, binary string) tool {
	dir, config := t.TempDir(), t.TempDir()
	var last string
	run := func(ctx context.Context, file string, args ...string) (string, error) {
		if last = file; args[0] == "up" {
			args = append(args, "--detach", "--wait", "--remove-orphans")
		}
		cmd := exec.CommandContext(ctx, binary, append([]string{"--file", file}, args...)...)
		// The user's configuration could add proxy variables to containers.
		cmd.Env = append(os.Environ(), "DOCKER_CONFIG="+config)
		return output(cmd)
	}
	t.Cleanup(func() {
		if last == "" {
			return
		}
		ctx, cancel := cleanupContext()
		defer cancel()
		if _, err := run(ctx, last, "down", "--volumes", "--remove-orphans"); err != nil {
			t.Error(err)
		}
	})
	return tool{dir: dir, serviceLabel: "com.docker.compose.service", run: run}
}

func supervisord(t *testing.T) tool {
	log := &testenv.Log{}
	r, err := rig.New(t.Context(), daemon(t), log)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := cleanupContext()
		defer cancel()
		if err := r.Close(ctx); err != nil {
			t.Error(err)
		}
		if t.Failed() || strings.Contains(log.String(), "DATA RACE") {
			t.Errorf("the daemon's log:\n%s", log)
		}
	})
	started := false
	run := func(ctx context.Context, file string, args ...string) (string, error) {
		if !started {
			started = true
			if err := startDaemon(ctx, r, file); err != nil {
				return "", err
			}
		}
		args = append(args, map[string][]string{"up": {"--file", file}, "down": {"--yes"}}[args[0]]...)
		return output(exec.CommandContext(ctx, r.Binary, append(args, "--socket", r.Socket())...))
	}
	notApplied := func(ctx context.Context) (text string, err error) {
		all, err := r.Client.EventsAfter(ctx, 0, 1000)
		for _, e := range all.Events {
			if e.Kind == state.EventSettingNotApplied {
				text += e.Message + "\n"
			}
		}
		return text, err
	}
	return tool{dir: r.Dir, serviceLabel: docker.LabelService, run: run, notApplied: notApplied}
}

// startDaemon starts the daemon with a copy of a file, as the first up on a host does.
func startDaemon(ctx context.Context, r *rig.Rig, file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if err := r.WriteCompose(string(text)); err != nil {
		return err
	}
	if err := r.Start(ctx); err != nil {
		return err
	}
	// The deploy that follows must not race with the daemon's first revision.
	return retry(ctx, func() error {
		events, err := r.Client.EventsAfter(ctx, 0, 1000)
		for _, e := range events.Events {
			if e.Kind == state.EventSpecAccepted {
				return nil
			}
		}
		return fmt.Errorf("the daemon has not accepted the file: %v", err)
	})
}

// retry calls f until it succeeds, or the step's time is over.
func retry(ctx context.Context, f func() error) error {
	return wait.Poll(ctx, "retry", func(context.Context) error { return f() },
		wait.Within(*stepTimeout), wait.Backoff(100*time.Millisecond, 2*time.Second))
}
