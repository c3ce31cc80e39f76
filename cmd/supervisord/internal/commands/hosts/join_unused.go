package hosts

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/supervisor"
	"github.com/supervisord/supervisord/supervisor/api"
)

// isUnused reports whether stateDir belongs to this host's service, and the service still
// waits for its first deploy.
func isUnused(ctx context.Context, e cli.Env, stateDir string) bool {
	if !e.To.Local() || !cli.Installed() || stateDir != supervisor.DefaultOptions().StateDir {
		return false
	}
	var status api.Status
	err := e.WithClient(func(client *api.Client) (err error) {
		status, err = client.Status(ctx)
		return err
	})
	// Until a restarted daemon has replayed its Raft log, it reports no revision. A host that
	// has had one has recorded that in compose.json.
	return err == nil && status.Connected && status.Spec.Revision == 0 && !cli.Exists(filepath.Join(stateDir, "compose.json"))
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
	aside, putBack, err := setStateAside(o.StateDir, "before-join-"+time.Now().UTC().Format("20060102T150405Z"))
	if err != nil {
		return none, fmt.Errorf("%w; stop the daemon and empty %s: %w", membership.ErrOwnState, o.StateDir, err)
	}
	joined, err := membership.Join(ctx, o)
	if err != nil {
		return none, errors.Join(err, putBack())
	}
	fmt.Fprintf(e.Err, "this host had no project; its previous state is in %s\n", aside)
	return joined, nil
}

// setStateAside renames dir to dir.name. A mount point cannot be renamed, and a symbolic link must
// keep leading to its disk, so their entries move to dir/name instead. putBack discards what has
// been written to dir since, and restores the previous state.
func setStateAside(dir, name string) (aside string, putBack func() error, err error) {
	aside = dir + "." + name
	if info, err := os.Lstat(dir); err == nil && info.IsDir() && os.Rename(dir, aside) == nil {
		return aside, func() error { return errors.Join(os.RemoveAll(dir), os.Rename(aside, dir)) }, nil
	}
	aside = filepath.Join(dir, name)
	if err := os.Mkdir(aside, 0o700); err != nil {
		return "", nil, err
	}
	each := func(in string, do func(entry string) error) error {
		entries, err := os.ReadDir(in)
		for _, e := range entries {
			if e.Name() != name && e.Name() != "lost+found" {
				err = errors.Join(err, do(e.Name()))
			}
		}
		return err
	}
	move := func(from, to string) error {
		return each(from, func(entry string) error { return os.Rename(filepath.Join(from, entry), filepath.Join(to, entry)) })
	}
	moveBack := func() error { return errors.Join(move(aside, dir), os.Remove(aside)) }
	if err := move(dir, aside); err != nil {
		return "", nil, errors.Join(err, moveBack())
	}
	return aside, func() error {
		return errors.Join(each(dir, func(entry string) error { return os.RemoveAll(filepath.Join(dir, entry)) }), moveBack())
	}, nil
}

// systemctl applies a verb such as "stop" to the daemon's unit.
func systemctl(ctx context.Context, verb string) error {
	return command(ctx, "systemctl", verb, cli.UnitName)
}
