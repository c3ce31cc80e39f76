package supervisor

import (
	"path/filepath"

	"github.com/supervisord/supervisord/supervisor/engine/relays"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/pitr"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/standby"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/tunnel"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/network"
	"github.com/supervisord/supervisord/supervisor/state"
)

// wantedTunnels returns the tunnels for database replication on all hosts.
func wantedTunnels(c state.Cluster) []tunnel.Tunnel {
	return append(pitr.Tunnels(c), standby.Tunnels(c)...)
}

// tunnelOptions returns the options of the component that carries database replication.
func (s *Supervisor) tunnelOptions(e *relays.Engine) *tunnel.Options {
	dir := filepath.Join(s.options.StateDir, "tunnels")
	o := &tunnel.Options{Engine: e.Sidecars(dir), Root: dir}
	if s.wire != nil {
		o.GatewayDir = func(c state.Cluster) string { return e.Dirs.Path(network.GatewayDefinition(c)) }
		o.Identity = membership.IdentityPath(s.options.StateDir)
	}
	return o
}

// assembleTunnels creates the component that carries database replication.
func (n *Node) assembleTunnels(p Parts) {
	if p.tunnels == nil {
		return
	}
	o := *p.tunnels
	o.Host, o.Cluster, o.Wanted, o.Log = p.Self.Name, n.cluster, wantedTunnels, p.Logger.With("part", "tunnels")
	o.Containers = func() (all []tunnel.Local, listed bool) {
		listed = n.agent.Listed()
		for _, l := range n.tunnelTargets() {
			// A container without a PID was restarted and has not been inspected yet.
			if l.PID != 0 {
				all = append(all, tunnel.Local(l))
			}
		}
		return all, listed
	}
	n.tunnels = tunnel.New(o)
	n.addLoop(n.tunnels.Run)
}

// tunnelTargets returns the containers on this host that the gateway and tunnels can lead to.
func (n *Node) tunnelTargets() []network.Local { return localContainers(n.agent.Containers()) }
