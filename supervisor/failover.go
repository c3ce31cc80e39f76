package supervisor

import (
	"context"
	"errors"
	"path/filepath"

	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/engine/relays"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/standby"
	"github.com/supervisord/supervisord/supervisor/internal/storage/tempname"
	"github.com/supervisord/supervisord/supervisor/state"
)

// pairOptions returns the options of the component that operates PostgreSQL primaries and
// standbys.
func (s *Supervisor) pairOptions(e *relays.Engine) *standby.Options {
	dir := filepath.Join(s.options.StateDir, "leases")
	return &standby.Options{Engine: pairEngine{databaseContainers{s.engine}}, Keepers: e.Sidecars(dir), Root: dir, Directories: s.engine.Directories}
}

// assemblePairs creates the component that operates PostgreSQL primaries and standbys.
func (n *Node) assemblePairs(p Parts) {
	if p.pairs == nil || n.tunnels == nil {
		return
	}
	o := *p.pairs
	o.Host, o.Cluster, o.Log = p.Self.Name, n.cluster, p.Logger.With("part", "standby")
	o.Containers, o.TunnelDir = n.tunnels.Containers, n.tunnels.Dir
	n.pairs = standby.New(o)
	n.addLoop(n.pairs.Run)
}

// pairEngine adapts Docker for package standby. Its helpers are scratch containers.
type pairEngine struct{ databaseContainers }

// StartHelper implements standby.Engine.
func (e pairEngine) StartHelper(ctx context.Context, owner string, spec state.Container) (id string, err error) {
	name := tempname.New(owner)
	return e.Engine.StartScratch(ctx, engine.Scratch{Task: owner, Name: name, Spec: spec, Keep: true})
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
