package relays

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/network"
)

const (
	// checkPorts is the end of the range of instance ports, which a firewall rule that is too narrow omits.
	checkPorts = "32700-32767"
	// checkLifetime ends a listener whose daemon has died.
	checkLifetime = 2 * time.Minute
	// checkTimeout is the timeout for creating the container of a check, and for removing it.
	checkTimeout = time.Minute
	// labelCheck is the relay directory of the daemon that runs a check.
	labelCheck = "io.supervisord.check"
)

// Checks runs the containers of a rehearsal of the host pool, and of a host after its maintenance.
type Checks struct{ Relays *Engine }

func (c Checks) spec(image string, args ...string) docker.HelperSpec {
	return docker.HelperSpec{
		Name: "supervisord-check-" + strings.ToLower(rand.Text()[:8]), AutoRemove: true,
		Config: container.Config{
			Image: image, Entrypoint: []string{program, "relay"}, Cmd: args,
			Labels: map[string]string{labelRelay: "", labelCheck: string(c.Relays.Dirs)},
		},
	}
}

// removeChecks removes the containers of this daemon's checks, including those that a killed daemon left.
func (e *Engine) removeChecks(ctx context.Context, api *client.Client) error {
	ours := filters.NewArgs(filters.Arg("label", labelCheck+"="+string(e.Dirs)))
	list, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: ours})
	if err != nil {
		return fmt.Errorf("list the containers of checks: %w", err)
	}
	for _, k := range list {
		err = errors.Join(err, removeCheck(ctx, api, k.ID))
	}
	return err
}

func removeCheck(ctx context.Context, api *client.Client, id string) error {
	// A conflict means that Docker is already removing the container.
	if err := remove(ctx, api, id); !cerrdefs.IsConflict(err) {
		return err
	}
	return nil
}

// withContainer creates a container, calls use and removes the container.
func withContainer(ctx context.Context, api *client.Client, h docker.HelperSpec, use func(id string) error) error {
	// Docker completes a creation that is canceled, and the container would remain.
	creating, stop := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer stop()
	id, err := docker.CreateHelper(creating, api, h)
	if err != nil {
		return fmt.Errorf("create a container from %s: %w", h.Config.Image, err)
	}
	err = use(id)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), checkTimeout)
	defer cancel()
	return errors.Join(err, removeCheck(ctx, api, id))
}

// TryImage creates a container from an image, which needs its unpacked layers, and removes it without starting it.
func (c Checks) TryImage(ctx context.Context, image string) error {
	return c.Relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		return withContainer(ctx, api, c.spec(image), func(string) error { return nil })
	})
}

// RunFor returns an error unless a container with a published port starts, and still runs after d.
func (c Checks) RunFor(ctx context.Context, d time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, d+checkTimeout)
	defer cancel()
	var slept error
	err := c.Listen(ctx, netip.MustParseAddrPort("127.0.0.1:0"), func(netip.AddrPort) { slept = ctxtime.Sleep(ctx, d) })
	return cmp.Or(slept, err)
}

// Listen calls use while a container accepts and closes connections at an instance port of the gateway's
// IP address. It also takes the gateway's port, unless this host runs its gateway.
func (c Checks) Listen(ctx context.Context, gateway netip.AddrPort, use func(instance netip.AddrPort)) error {
	const instancePort, servicePort nat.Port = "4000/tcp", gatewayPort + "/tcp"
	running, err := c.Relays.List(ctx)
	if err != nil {
		return err
	}
	ip := gateway.Addr().String()
	ports := nat.PortMap{instancePort: {{HostIP: ip, HostPort: checkPorts}}}
	if !slices.ContainsFunc(running, func(k network.Container) bool { return k.Service == "" && k.Running }) {
		ports[servicePort] = []nat.PortBinding{{HostIP: ip, HostPort: strconv.Itoa(int(gateway.Port()))}}
	}
	return c.Relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := c.Relays.removeChecks(ctx, api); err != nil {
			return err
		}
		image, err := c.Relays.prepare(ctx, api)
		if err != nil {
			return err
		}
		h := c.spec(image, "--accept", checkLifetime.String(), "--listen", ":"+instancePort.Port()+",:"+servicePort.Port())
		h.Network = externalNetwork
		h.Ports = ports
		h.Config.ExposedPorts = nat.PortSet{instancePort: {}, servicePort: {}}
		return withContainer(ctx, api, h, func(id string) error {
			if err := api.ContainerStart(ctx, id, container.StartOptions{}); err != nil {
				return fmt.Errorf("start it: %w", err)
			}
			port, err := publishedPort(ctx, api, id, instancePort)
			if err != nil {
				return err
			}
			use(netip.AddrPortFrom(gateway.Addr(), port))
			// Docker's proxy accepts connections even for a program that is about to exit.
			_, err = publishedPort(ctx, api, id, instancePort)
			return err
		})
	})
}

// publishedPort returns the host's port for a port of a running container.
func publishedPort(ctx context.Context, api *client.Client, id string, port nat.Port) (uint16, error) {
	k, err := api.ContainerInspect(ctx, id)
	switch {
	case cerrdefs.IsNotFound(err) || (err == nil && (k.State == nil || !k.State.Running)):
		return 0, errors.New("it exited immediately")
	case err != nil:
		return 0, fmt.Errorf("inspect it: %w", err)
	case k.NetworkSettings == nil || len(k.NetworkSettings.Ports[port]) == 0:
		return 0, errors.New("its port is not published")
	}
	n, err := strconv.ParseUint(k.NetworkSettings.Ports[port][0].HostPort, 10, 16)
	return uint16(n), err
}
