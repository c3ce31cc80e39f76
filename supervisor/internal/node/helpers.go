package node

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/internal/containers/outdated"
)

// HelperParts provides access to the helper containers of other versions.
type HelperParts struct {
	Engine outdated.Engine
	// RenewHolder replaces the container that holds volumes.
	RenewHolder func(context.Context) error
}

// assembleHelpers creates the component that replaces outdated helper containers.
func (n *Node) assembleHelpers(p Parts) {
	if p.Helpers == nil {
		return
	}
	n.Helpers = outdated.New(outdated.Options{
		Host: p.Self.Name, Cluster: n.Cluster, Engine: p.Helpers.Engine, Log: p.Logger.With("part", "helpers"),
		Vacant: func() bool { return n.Agent.Listed() && len(n.tunnelTargets()) == 0 },
		Replace: func(ctx context.Context, k outdated.Container) error {
			switch {
			case k.Kind == outdated.Holder:
				return p.Helpers.RenewHolder(ctx)
			case k.Kind == outdated.Tunnel:
				return n.tunnels.Replace(ctx, k.ID)
			case k.Kind == outdated.Relay && n.Network != nil:
				return n.Network.Renew(ctx, k.ID, n.names.UpdateService)
			}
			return nil
		},
	})
	n.Loops.Helpers = n.Helpers.Run
}
