package supervisor

import (
	"context"
	"errors"
	"path/filepath"
	"time"

	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/data/locks"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/data/standby"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
)

// pairOptions returns the options of the component that operates PostgreSQL primaries and
// standbys.
func (s *Daemon) pairOptions(e *relays.Engine) *standby.Options {
	dir := filepath.Join(s.options.StateDir, "leases")
	return &standby.Options{Engine: pairEngine{databaseContainers{s.engine}}, Keepers: e.Sidecars(dir), Root: dir, Directories: s.engine.Directories}
}

// pairEngine adapts Docker for package standby. Its helpers are scratch containers.
type pairEngine struct{ databaseContainers }

// StartHelper implements standby.Engine.
func (e pairEngine) StartHelper(ctx context.Context, owner string, spec state.Container) (id string, err error) {
	name := tempname.New(owner)
	return e.Engine.StartScratch(ctx, docker.Scratch{Task: owner, Name: name, Spec: spec, Keep: true})
}

// RemoveHelpers implements standby.Engine.
func (e pairEngine) RemoveHelpers(ctx context.Context, owner string) error {
	all, err := e.Scratches(ctx)
	for id, task := range all {
		if task == owner {
			err = errors.Join(err, e.RemoveScratch(ctx, id))
		}
	}
	return err
}

// archiverOptions returns the options of the component that archives the WAL of databases.
func (s *Daemon) archiverOptions(e *relays.Engine) *pitr.Options {
	dir := filepath.Join(s.options.StateDir, "wal")
	return &pitr.Options{Engine: e.Sidecars(dir), Root: dir}
}

// tunnelOptions returns the options of the component that carries database replication.
func (s *Daemon) tunnelOptions(e *relays.Engine) *tunnel.Options {
	dir := filepath.Join(s.options.StateDir, "tunnels")
	o := &tunnel.Options{Engine: e.Sidecars(dir), Root: dir}
	if s.wire != nil {
		o.GatewayDir = func(c state.Cluster) string { return e.Dirs.Path(network.GatewayDefinition(c)) }
		o.Identity = membership.IdentityPath(s.options.StateDir)
	}
	return o
}

func (s *Daemon) guardParts(relays relay.Dirs) *node.GuardParts {
	return &node.GuardParts{Open: locks.Opener(databaseContainers{s.engine}), Sockets: sample.Established, Ask: socket.AskOrigin, Relays: relays}
}

// lacksWAL returns node.Parts.LacksWAL.
func lacksWAL(files pitr.Files) func(context.Context, string, state.KnownWAL) (bool, time.Time, error) {
	return func(ctx context.Context, container string, known state.KnownWAL) (bool, time.Time, error) {
		return pitr.LacksWAL(ctx, files, container, known)
	}
}
