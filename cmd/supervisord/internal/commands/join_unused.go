package commands

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/membership"
)

// isUnused reports whether stateDir belongs to this host's service, and the service still
// waits for its first deploy.
func isUnused(ctx context.Context, e cli.Env, stateDir string) bool {
	if !e.To.Local() || !installed() || stateDir != supervisor.DefaultOptions().StateDir {
		return false
	}
	var status api.Status
	err := e.WithClient(func(client *api.Client) (err error) {
		status, err = client.Status(ctx)
		return err
	})
	// Until a restarted daemon has replayed its Raft log, it reports no revision. A host that
	// has had one has recorded that in compose.json.
	return err == nil && status.Connected && status.Spec.Revision == 0 && !exists(filepath.Join(stateDir, "compose.json"))
}

// joinInstead joins a cluster from a host whose daemon has created an empty one. If the
// join fails, the daemon continues with its previous state. service starts or stops it.
func joinInstead(ctx context.Context, e cli.Env, o membership.JoinOptions, service func(context.Context, string) error) (none membership.Joined, err error) {
	if err := service(ctx, "stop"); err != nil {
		return none, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, service(context.WithoutCancel(ctx), "start"))
		}
	}()
	aside := o.StateDir + ".before-join-" + time.Now().UTC().Format("20060102T150405Z")
	if err := os.Rename(o.StateDir, aside); err != nil {
		return none, fmt.Errorf("%w; stop the daemon and empty %s: %w", membership.ErrOwnState, o.StateDir, err)
	}
	joined, err := membership.Join(ctx, o)
	if err != nil {
		return none, errors.Join(err, os.RemoveAll(o.StateDir), os.Rename(aside, o.StateDir))
	}
	fmt.Fprintf(e.Err, "this host had no project; its previous state is in %s\n", aside)
	return joined, nil
}

// systemctl applies a verb such as "stop" to the daemon's unit.
func systemctl(ctx context.Context, verb string) error {
	return command(ctx, "systemctl", verb, unitName)
}
