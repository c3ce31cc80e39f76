package ports

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/host/agent"
)

// Engine protects an instance's port before its container starts.
type Engine struct {
	agent.Engine
	Guard *Guard
}

// Launch implements agent.Runtime. If the rules cannot be applied, the instance still starts, and
// Guard.Err reports the failure.
func (e Engine) Launch(ctx context.Context, l agent.Launch) (agent.Container, error) {
	if l.ContainerPort != 0 {
		if err := e.Guard.protect(ctx, l); err != nil {
			return agent.Container{}, err
		}
	}
	return e.Engine.Launch(ctx, l)
}

func (g *Guard) protect(ctx context.Context, l agent.Launch) error {
	ip, err := netip.ParseAddr(l.HostIP)
	if err != nil {
		return fmt.Errorf("address of the instance: %w", err)
	}
	at := netip.AddrPortFrom(ip.Unmap(), uint16(l.HostPort))
	if isTaken(ctx, at) {
		return fmt.Errorf("%s: %w", at, agent.ErrPortTaken)
	}
	if err := g.ListBridges(ctx); err != nil {
		g.Log.WarnContext(ctx, "cannot list the networks for the port filter", "err", err)
	}
	g.edit(func(r *portfilter.Rules) { r.Ports[l.Instance] = portOf(at, l.ContainerPort, l.Spec) })
	g.apply()
	return nil
}

// isTaken reports whether another program has the port, which must not be filtered even briefly.
// Docker reports any other obstacle when it binds the port.
func isTaken(ctx context.Context, at netip.AddrPort) bool {
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", at.String())
	if err != nil {
		return errors.Is(err, syscall.EADDRINUSE)
	}
	return l.Close() != nil
}
