package supervisor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"syscall"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/host/ports"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// guardPorts adds the port filter to parts. Only the systemd service owns the host's filter, because
// other daemons, such as the demo's, may share a host.
func (s *Daemon) guardPorts(ctx context.Context, parts *node.Parts, own *relays.Engine) {
	if s.options.Getenv("NOTIFY_SOCKET") == "" {
		return
	}
	o := ports.Options{
		Host: s.options.Host, StateDir: s.options.StateDir, Log: s.options.Log.With("part", "ports"),
		Current: s.replica.Current, Connected: func() bool { return s.node.Cluster.Connected() },
		Apply: portfilter.Kernel{}.Apply, Bridges: own.Bridges,
		InUse: func(ctx context.Context) (map[string]bool, error) { return s.portsInUse(ctx, own) },
	}
	if at, ok := plan.Gateway(state.Host{Address: parts.Self.Address, Peer: parts.Self.Peer}); ok {
		name, port := relays.GatewayTarget()
		o.Gateway = portfilter.Port{Published: at, Target: port, Networks: []string{name}}
		o.Peers = s.wire.Client()
	}
	s.ports = ports.New(ctx, o)
	parts.Engine = ports.Engine{Engine: parts.Engine, Guard: s.ports}
	if parts.Network != nil {
		parts.Network.Engine = guardedRelays{own, s.ports}
	}
}

// guardedRelays notifies the port filter of the network that the first relay creates.
type guardedRelays struct {
	*relays.Engine
	guard *ports.Guard
}

// Start implements network.Engine.
func (g guardedRelays) Start(ctx context.Context, r network.Relay) error {
	if err := g.Engine.Start(ctx, r); err != nil || r.Publish == "" {
		return err
	}
	return g.guard.ListBridges(ctx)
}

// portsInUse implements ports.Options.InUse.
func (s *Daemon) portsInUse(ctx context.Context, own *relays.Engine) (map[string]bool, error) {
	containers, err := s.engine.List(ctx)
	if err != nil {
		return nil, err
	}
	inUse := map[string]bool{}
	for _, c := range containers {
		inUse[c.Instance] = inUse[c.Instance] || c.Running
	}
	helpers, err := own.List(ctx)
	for _, c := range helpers {
		inUse[c.Publish] = true
	}
	return inUse, err
}

// runPorts maintains the port filter, if this daemon has one.
func (s *Daemon) runPorts(ctx context.Context) error {
	if s.ports == nil {
		return nil
	}
	err := s.ports.Run(ctx)
	if errors.Is(context.Cause(ctx), membership.ErrLeft) {
		if err := s.ports.Leave(context.WithoutCancel(ctx)); err != nil {
			s.options.Log.WarnContext(ctx, "cannot release the filtered ports", "err", err)
		}
	}
	return err
}

// unfiltered returns the reason why the published ports accept any client, or nil.
func (s *Daemon) unfiltered() error {
	if s.ports != nil {
		return s.ports.Err()
	}
	if a, err := netip.ParseAddr(s.options.Address); err == nil && a.IsGlobalUnicast() && !a.IsPrivate() {
		return errors.New("the daemon does not run as a systemd service")
	}
	return nil
}

// withSources lets the port filters of this host and the others learn source addresses.
func (s *Daemon) withSources(hosts http.Handler) http.Handler {
	hosts = ports.Handler(hosts)
	if s.ports == nil {
		return hosts
	}
	return s.ports.Observe(hosts, wire.Caller)
}

// listenError explains a failure to bind the address for the other hosts.
func listenError(err error) error {
	if errors.Is(err, syscall.EADDRNOTAVAIL) {
		err = fmt.Errorf("%w; if this host's address has changed, run: supervisord init --advertise NEW_ADDRESS", err)
	}
	return fmt.Errorf("address for the other hosts (--peer-listen): %w", err)
}
