package supervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
)

// prober runs the health checks that the compose file defines for a service.
type prober struct {
	*probe.Prober
	routes  *balance.DirectRoutes
	sockets *sample.Listeners
}

// Probe implements agent.Prober.
func (p prober) Probe(ctx context.Context, s state.Service, c agent.Container) (applies bool, err error) {
	check, ok := health.CheckOf(s, c.Address, c.IP)
	if !ok {
		return false, nil
	}
	if err = p.run(ctx, check, s, c); errors.Is(err, probe.ErrTimeout) && s.Ingress != nil {
		return true, fmt.Errorf("%w (x-ingress.health.timeout is %s)", err, cmp.Or(check.Timeout, probe.DefaultTimeout))
	}
	if err != nil && s.Ingress != nil {
		// Without its sockets, the check's own error is all that is known.
		open, unread := p.sockets.Of(c.PID, true)
		if unread != nil {
			return true, err
		}
		err = withOtherPorts(err, s.Ingress.Port, open.Ports())
		if open.IsOnlyOnLoopback(s.Ingress.Port) {
			err = listensElsewhere{fmt.Errorf("%w (the container listens on port %d only at localhost; make it listen on 0.0.0.0)", err, s.Ingress.Port)}
		}
	}
	return true, err
}

func (p prober) run(ctx context.Context, check probe.Check, s state.Service, c agent.Container) error {
	if route, ok := p.routes.To(ctx, c); ok && check.Address == route.Published {
		return p.probeDirectly(ctx, check, route.Address)
	}
	if check.Kind == probe.TCP && check.Address == c.Address {
		if err := p.listens(ctx, check, c, s.Ingress.Port); err != nil {
			return err
		}
	}
	_, err := p.Prober.Probe(ctx, check)
	return err
}

// withOtherPorts adds the ports on which a container listens to a check's error, if the ingress port is not among them.
func withOtherPorts(err error, port int, listening []int) error {
	const most = 5
	if len(listening) == 0 || slices.Contains(listening, port) {
		return err
	}
	var others []string
	for _, n := range listening[:min(len(listening), most)] {
		others = append(others, strconv.Itoa(n))
	}
	return listensElsewhere{fmt.Errorf("%w (x-ingress.port is %d, but the container listens on %s)", err, port, strings.Join(others, ", "))}
}

// listensElsewhere is the failed check of an application that listens, but not where nginx connects.
type listensElsewhere struct{ error }

func (e listensElsewhere) Unwrap() error { return e.error }

// Misconfigured reports that more time is unlikely to help.
func (listensElsewhere) Misconfigured() bool { return true }

// probeDirectly runs the check of a published port at the container's own address. The
// published port must be open too, because nginx may use either.
func (p prober) probeDirectly(ctx context.Context, check probe.Check, address string) error {
	published := check.Address
	// An application may accept a loopback address as its host name, but not the container's.
	check.Address, check.Request.Host = address, cmp.Or(check.Request.Host, published)
	if err := p.Check(ctx, check); err != nil {
		return err
	}
	conn, err := (&net.Dialer{Timeout: check.Timeout}).DialContext(ctx, "tcp", published)
	if err != nil {
		return fmt.Errorf("the published port is closed: %w", err)
	}
	return conn.Close()
}

// listens returns an error if nothing listens on a container's port. A TCP check of the published
// port cannot tell, because Docker's proxy accepts every connection, and closes it late on a busy host.
//
// The container's sockets and its own address must agree. A sandbox such as gVisor hides the
// sockets, and the host may have no route to the address.
func (p prober) listens(ctx context.Context, check probe.Check, c agent.Container, port int) error {
	if ports, err := p.sockets.Ports(c.PID, true); c.IP == "" || (err == nil && slices.Contains(ports, port)) {
		return nil
	}
	check.Address = net.JoinHostPort(c.IP, strconv.Itoa(port))
	if _, err := p.Prober.Probe(ctx, check); errors.Is(err, syscall.ECONNREFUSED) {
		return fmt.Errorf("the application does not listen on port %d of all addresses: %w", port, err)
	}
	return nil
}

// Redirect implements agent.RedirectFinder. A failed check is not a redirect, and the
// regular checks report it.
func (p prober) Redirect(ctx context.Context, s state.Service, c agent.Container) string {
	check, ok := health.CheckOf(s, c.Address, c.IP)
	if !ok || s.Ingress == nil || check.Path == "" || s.Ingress.Health.Status != "" {
		return ""
	}
	if result, err := p.Prober.Probe(ctx, check); err == nil && result.Status/100 == 3 {
		return fmt.Sprintf("%s: status %d", check.Path, result.Status)
	}
	return ""
}
