package deploy

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/systemd"
)

// firstStartTimeout is the timeout for a daemon's first start.
const firstStartTimeout = time.Minute

// isFirstStart reports whether the service is installed on this host but has no
// compose file yet, in which case a deploy must start it.
func (f *deployFlags) isFirstStart() bool {
	_, err := os.Stat(systemd.DefaultConfig)
	return f.To.Local() && os.Geteuid() == 0 && cli.Installed() && errors.Is(err, fs.ErrNotExist)
}

// ensureDaemon returns an error unless the daemon responds. It starts a daemon that has
// never had a compose file.
func (f *deployFlags) ensureDaemon(ctx context.Context, client *api.Client, d api.Deploy) error {
	_, err := client.Liveness(ctx)
	switch {
	case err != nil && f.To.Remote():
		return err
	case !errors.Is(err, api.ErrUnreachable):
		return nil
	case f.isFirstStart() && d.Text != "" && !f.dryRun && !f.rehearse:
		return f.begin(ctx, client)
	case f.invalid != nil:
		return cli.Invalid(f.invalid)
	case cli.Installed() && d.Restore != nil:
		return cli.Refused("the daemon is not running, and would start "+systemd.DefaultConfig+" without its data",
			"move the project's files to another directory, and run this command there")
	}
	return &noDaemonError{err, cli.Installed()}
}

// begin starts the daemon and waits until it responds.
func (f *deployFlags) begin(ctx context.Context, client *api.Client) error {
	fmt.Fprintln(f.Err, "starting the daemon")
	if out, err := exec.CommandContext(ctx, "systemctl", "start", "supervisord").CombinedOutput(); err != nil {
		return fmt.Errorf("start the daemon: %w: %s", err, strings.TrimSpace(string(out)))
	}
	ctx, cancel := context.WithTimeout(ctx, firstStartTimeout)
	defer cancel()
	for {
		_, err := client.Liveness(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("the daemon does not respond after %s (for details: journalctl -u supervisord): %w", firstStartTimeout, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
}
