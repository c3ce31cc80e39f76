package node

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/host/helpers"
)

// HelperParts provides access to the helper containers of other versions.
type HelperParts struct {
	Engine helpers.UpdaterEngine
	// RenewHolder replaces the container that holds volumes.
	RenewHolder func(context.Context) error
}

// assembleHelpers creates the component that replaces outdated helper containers.
func (n *Node) assembleHelpers(p Parts) {
	if p.Helpers == nil {
		return
	}
	n.Helpers = helpers.NewUpdater(helpers.UpdaterOptions{
		Host: p.Self.Name, Cluster: n.Cluster, Engine: p.Helpers.Engine, Log: p.Logger.With("part", "helpers"),
		Vacant: func() bool { return n.Agent.Listed() && len(n.tunnelTargets()) == 0 },
		Replace: func(ctx context.Context, k helpers.Outdated) error {
			switch {
			case k.Kind == helpers.Holder:
				return p.Helpers.RenewHolder(ctx)
			case k.Kind == helpers.Tunnel:
				return n.tunnels.Replace(ctx, k.ID)
			case k.Kind == helpers.Relay && n.Network != nil:
				return n.Network.Renew(ctx, k.ID, n.names.UpdateService)
			}
			return nil
		},
	})
	n.Loops.Add("outdated helpers", follow.AnyState, n.Helpers.Run)
}
