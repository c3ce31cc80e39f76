package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// networksEvery is the interval at which the state is checked for networks that have become unused.
	networksEvery = 5 * time.Second
	// networksRetry is the interval at which Docker is checked even if the state has not changed.
	networksRetry = time.Minute
)

// NetworkGC removes the networks that this cluster has created and no longer uses. By default,
// Docker has subnets for only about 30 networks.
type NetworkGC struct {
	Engine  *Engine
	Current func() (state.Cluster, <-chan struct{})
	// Connected reports whether the state is current.
	Connected func() bool
}

// Run removes unused networks until ctx is canceled.
func (g NetworkGC) Run(ctx context.Context) error {
	return follow.WatchCurrent(ctx, gcCluster{g}, g.NewStep())
}

// gcCluster adapts a NetworkGC for package follow.
type gcCluster struct{ gc NetworkGC }

// Current implements follow.Cluster.
func (c gcCluster) Current() (state.Cluster, <-chan struct{}) { return c.gc.Current() }

// Connected reports whether the state is current.
func (c gcCluster) Connected() bool { return c.gc.Connected() }

// NewStep returns the step of Run, for the daemon's table of loops.
func (g NetworkGC) NewStep() follow.Step {
	var last neededNetworks
	var swept time.Time
	return follow.Every(networksEvery, func(ctx context.Context, c state.Cluster) {
		needed := networksNeededBy(c)
		same := maps.Equal(needed.names, last.names) && maps.Equal(needed.projects, last.projects)
		if same && time.Since(swept) < networksRetry {
			return
		}
		last = needed
		swept = time.Now()
		if err := g.Sweep(ctx); err != nil && ctx.Err() == nil && !errors.Is(err, ErrUnavailable) {
			g.Engine.log.WarnContext(ctx, "cannot remove an unused network, retrying", "err", err)
		}
	})
}

// neededNetworks describes the networks to retain.
type neededNetworks struct {
	names map[string]bool
	// projects is the set of projects that retain all of their networks.
	projects map[string]bool
}

func networksNeededBy(c state.Cluster) neededNetworks {
	names := map[string]bool{}
	projects := map[string]bool{}
	for view := range c.Views() {
		// Until a release ends, the last good revision may start instances.
		if view.Spec.Revision == 0 || view.Rollout.Revision != 0 || view.Canary.Active() {
			projects[view.Scope()] = true
		}
		for _, n := range view.Spec.Networks {
			names[n.Name] = true
		}
		for r := range view.Releases.Values() {
			for _, n := range r.Spec.Networks {
				// A rollback would not create an external network again.
				if n.External {
					names[n.Name] = true
				}
			}
		}
	}
	for i := range c.Instances.Values() {
		if s, _ := c.Service(i.Service); i.Phase != state.Done && i.Revision != s.Hash && !c.OnLostHost(i) {
			own, _ := c.OwnDefinition(i)
			for _, a := range own.Container.Networks {
				names[a.Network] = true
			}
		}
	}
	return neededNetworks{names, projects}
}

// Sweep removes the unused networks once. It leaves those that another tool's container is attached to.
func (g NetworkGC) Sweep(ctx context.Context) error {
	e := g.Engine
	// The state is read under the lock, so that it includes every revision that has been prepared.
	e.preparing.Lock()
	defer e.preparing.Unlock()
	c, current := follow.State(gcCluster{g})
	if !current {
		return nil
	}
	needed := networksNeededBy(c)
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	ours := filters.NewArgs(filters.Arg("label", LabelCluster+"="+e.cluster))
	list, err := e.api().NetworkList(short, network.ListOptions{Filters: ours})
	if err != nil {
		return failure(ctx, err, "list networks")
	}
	for _, n := range list {
		if needed.names[n.Name] || needed.projects[n.Labels[state.LabelProject]] {
			continue
		}
		if failed := e.removeUnusedNetwork(short, n); failed != nil {
			err = errors.Join(err, fmt.Errorf("network %s: %w", n.Name, failed))
		}
	}
	return err
}

func (e *Engine) removeUnusedNetwork(ctx context.Context, n network.Summary) error {
	attached, unused, err := e.replaceable(ctx, n)
	if !unused {
		return err
	}
	if _, err := e.disconnectAll(ctx, n, attached); err != nil {
		return err
	}
	if err := e.api().NetworkRemove(ctx, n.ID); err != nil && !cerrdefs.IsNotFound(err) {
		return err
	}
	e.log.InfoContext(ctx, "removed an unused network", "network", n.Name)
	return nil
}
