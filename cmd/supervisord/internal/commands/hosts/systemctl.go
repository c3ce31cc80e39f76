package hosts

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// startTimeout is the timeout for a started daemon to join its cluster.
	startTimeout = 60 * time.Second
	pollInterval = 200 * time.Millisecond
)

// restartDaemon restarts the daemon if its unit is installed, and waits until
// it has joined its cluster.
func restartDaemon(ctx context.Context, e cli.Env) error {
	if !hasUnit(ctx) {
		fmt.Fprintln(e.Err, "The systemd unit is not installed (supervisord install); this takes effect when the daemon starts.")
		return nil
	}
	if err := command(ctx, "systemctl", "enable", cli.UnitName); err != nil {
		return err
	}
	if err := command(ctx, "systemctl", "restart", cli.UnitName); err != nil {
		return fmt.Errorf("%w (for details: journalctl -u supervisord)", err)
	}
	return awaitDaemon(ctx, e)
}

// hasUnit reports whether the daemon's unit is installed.
func hasUnit(ctx context.Context) bool {
	return exec.CommandContext(ctx, "systemctl", "cat", cli.UnitName).Run() == nil
}

var errNotConnected = errors.New("it is running but cannot find a leader; check that this host's firewall allows connections from the other hosts")

// awaitDaemon waits until the daemon responds and has joined its cluster.
func awaitDaemon(ctx context.Context, e cli.Env) error {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	for {
		err := connected(ctx, e)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the daemon was started but has not joined its cluster within %s (for details: journalctl -u supervisord): %w", startTimeout, err)
		case <-time.After(pollInterval):
		}
	}
}

func connected(ctx context.Context, e cli.Env) error {
	return e.WithClient(func(client *api.Client) error {
		status, err := client.Status(ctx)
		if err == nil && !status.Connected {
			err = errNotConnected
		}
		return err
	})
}

// command runs a program. Its error includes the program's output.
func command(ctx context.Context, name string, args ...string) error {
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}
