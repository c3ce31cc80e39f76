// Package relays runs the containers that carry connections between hosts or
// balance them. They use a dedicated image that contains only the supervisord binary.
//
// The package touches only containers with its own label, and agents ignore the
// containers that it creates.
package relays

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	dockernet "github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"
	"github.com/docker/go-connections/nat"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// Labels of a relay: its daemon's relay directory, the service that it proxies,
// and its definition.
const (
	labelRelay      = "io.supervisord.relay"
	labelService    = "io.supervisord.relay.service"
	labelDefinition = "io.supervisord.relay.definition"
	// labelUnnamed is "true" on a local proxy without the service's names.
	labelUnnamed = "io.supervisord.relay.unnamed"
)

// externalNetwork is the network that relays use for traffic to and from other hosts,
// since the compose file's networks may be internal. Docker takes a container's
// default route from the network whose name sorts first, and changing the route
// would break connections, so this name sorts before all others. Docker prefers a network
// with IPv6 even so, which GwPriority prevents from version 28 on.
const externalNetwork = "0-supervisord"

// Paths and the gateway port inside a relay's container.
const (
	program     = "/supervisord"
	ownDir      = "/relay"
	identityDir = "/identity"
	gatewayPort = "7947"
)

// stopGraceSeconds is the number of seconds that a stopping relay's connections have
// to finish.
const stopGraceSeconds = 5

// Engine runs relays on this host's Docker engine.
type Engine struct {
	// Host is Docker's address. If it is empty, DOCKER_HOST or the default
	// socket is used.
	Host string
	// Dirs is the root of the relays' directories. It also distinguishes this
	// daemon's relays from another daemon's.
	Dirs relay.Dirs
	// preparing prevents concurrent calls from creating the same image or
	// network twice.
	preparing sync.Mutex
	// image caches the result of imageName.
	image atomic.Pointer[string]
}

var _ network.Engine = (*Engine)(nil)

// withClient calls do with a new client, so that Docker's current API version is
// used.
func (e *Engine) withClient(ctx context.Context, do func(context.Context, *client.Client) error) (err error) {
	api, err := docker.NewClient(e.Host)
	if err != nil {
		return fmt.Errorf("dial engine: %w", err)
	}
	defer func() { err = errors.Join(err, api.Close()) }()
	return do(ctx, api)
}

// List implements network.Engine.
func (e *Engine) List(ctx context.Context) (all []network.Container, err error) {
	err = e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", labelRelay+"="+string(e.Dirs)))})
		if err != nil {
			return fmt.Errorf("list relays: %w", err)
		}
		for _, c := range list {
			k := network.Container{
				ID: c.ID, Name: nameOf(c), Networks: networksOf(c),
				Service: c.Labels[labelService], Definition: c.Labels[labelDefinition], Running: c.State == container.StateRunning,
				Unnamed: c.Labels[labelUnnamed] == "true",
			}
			k.Publish = publishedAt(c)
			for _, name := range k.Networks {
				at := c.NetworkSettings.Networks[name]
				k.Addresses = append(k.Addresses, at.IPAddress)
				if at.GlobalIPv6Address != "" {
					k.Addresses = append(k.Addresses, at.GlobalIPv6Address)
				}
			}
			all = append(all, k)
		}
		return nil
	})
	return all, err
}

func nameOf(c container.Summary) string {
	return strings.TrimPrefix(cmp.Or(slices.Concat(c.Names, []string{c.ID})...), "/")
}

func networksOf(c container.Summary) []string {
	if c.NetworkSettings == nil {
		return nil
	}
	return slices.Sorted(maps.Keys(c.NetworkSettings.Networks))
}

// Start implements network.Engine.
func (e *Engine) Start(ctx context.Context, r network.Relay) error {
	return e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := e.clear(ctx, api, r.Name); err != nil {
			return err
		}
		image, err := e.prepare(ctx, api)
		if err != nil {
			return err
		}
		if err := os.MkdirAll(e.Dirs.Path(r.Definition), 0o700); err != nil {
			return err
		}
		h, err := e.translate(r, image)
		if err != nil {
			return err
		}
		// A check may hold the gateway's port. The check is repeated, so the gateway comes first.
		var checks error
		if r.Publish != "" {
			checks = e.removeChecks(ctx, api)
		}
		if err := launch(ctx, api, h, r.Networks); err != nil {
			return errors.Join(err, checks)
		}
		return nil
	})
}

// launch creates a helper container, connects it to more networks and starts it. On error it
// leaves nothing behind.
func launch(ctx context.Context, api *client.Client, h docker.HelperSpec, more []state.Attachment) error {
	id, err := docker.CreateHelper(ctx, api, h)
	if err != nil {
		return fmt.Errorf("create it: %w", err)
	}
	if err = join(ctx, api, id, more); err == nil {
		err = api.ContainerStart(ctx, id, container.StartOptions{})
	}
	if err != nil {
		return errors.Join(err, remove(context.WithoutCancel(ctx), api, id))
	}
	return nil
}

// clear removes our relay with the given name.
func (e *Engine) clear(ctx context.Context, api *client.Client, name string) error {
	c, err := api.ContainerInspect(ctx, name)
	switch {
	case cerrdefs.IsNotFound(err):
		return nil
	case err != nil:
		return fmt.Errorf("find the container using the name: %w", err)
	case c.Config == nil || c.Config.Labels[labelRelay] != string(e.Dirs):
		return fmt.Errorf("the name %s is taken by a container that supervisord does not manage: rename or remove it", name)
	}
	if err := api.ContainerRemove(ctx, c.ID, container.RemoveOptions{Force: true}); err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("remove the previous container: %w", err)
	}
	return nil
}

// translate describes a relay's container.
func (e *Engine) translate(r network.Relay, image string) (docker.HelperSpec, error) {
	seconds := stopGraceSeconds
	h := docker.HelperSpec{
		Name: r.Name, Restart: true,
		Config: container.Config{
			Image: image, Entrypoint: []string{program, "relay"},
			Cmd:         []string{"--dir", ownDir, "--identity", identityDir},
			Labels:      map[string]string{labelRelay: string(e.Dirs), labelService: r.Service, labelDefinition: r.Definition},
			StopTimeout: &seconds,
		},
		Network: externalNetwork, Endpoint: &dockernet.EndpointSettings{GwPriority: 1},
		// The service's ports may be below 1024.
		Capabilities: []string{"NET_BIND_SERVICE"},
		Mounts: []mount.Mount{
			{Type: mount.TypeBind, Source: e.Dirs.Path(r.Definition), Target: ownDir},
			{Type: mount.TypeBind, Source: r.Identity, Target: identityDir, ReadOnly: true},
		},
	}
	if r.Unnamed {
		h.Config.Labels[labelUnnamed] = "true"
	}
	if r.Direct {
		h.Capabilities = append(h.Capabilities, "NET_ADMIN")
		h.Sysctls = map[string]string{"net.ipv4.ip_forward": "1"}
	}
	if r.Publish == "" {
		return h, nil
	}
	at, err := netip.ParseAddrPort(r.Publish)
	if err != nil {
		return h, fmt.Errorf("address of the gateway: %w", err)
	}
	// The gateway joins the networks of all projects, and would inherit the host's forwarding.
	h.Sysctls = map[string]string{"net.ipv4.ip_forward": "0"}
	port := nat.Port(gatewayPort + "/tcp")
	h.Config.Cmd = append(h.Config.Cmd, "--listen", ":"+gatewayPort)
	h.Config.ExposedPorts = nat.PortSet{port: {}}
	h.Ports = nat.PortMap{port: {{HostIP: at.Addr().String(), HostPort: fmt.Sprint(at.Port())}}}
	return h, nil
}

// Join implements network.Engine.
func (e *Engine) Join(ctx context.Context, id string, networks []state.Attachment) error {
	return e.withClient(ctx, func(ctx context.Context, api *client.Client) error { return join(ctx, api, id, networks) })
}

func join(ctx context.Context, api *client.Client, id string, networks []state.Attachment) error {
	for _, n := range networks {
		if err := api.NetworkConnect(ctx, n.Network, id, &dockernet.EndpointSettings{Aliases: n.Aliases}); err != nil {
			return fmt.Errorf("connect to network %s: %w", n.Network, err)
		}
	}
	return nil
}

// Remove implements network.Engine.
func (e *Engine) Remove(ctx context.Context, id string) error {
	return e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := api.ContainerStop(ctx, id, container.StopOptions{}); err != nil && !cerrdefs.IsNotFound(err) {
			return fmt.Errorf("stop it: %w", err)
		}
		return remove(ctx, api, id)
	})
}

// remove removes a helper container and the empty volumes that its image declares.
func remove(ctx context.Context, api *client.Client, id string) error {
	err := api.ContainerRemove(ctx, id, container.RemoveOptions{Force: true, RemoveVolumes: true})
	if err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("remove it: %w", err)
	}
	return nil
}

// Image returns an image that contains only the supervisord binary.
func (e *Engine) Image(ctx context.Context) (image string, err error) {
	e.preparing.Lock()
	defer e.preparing.Unlock()
	err = e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		image, err = e.ownImage(ctx, api)
		return err
	})
	if err != nil {
		return "", fmt.Errorf("supervisord image: %w", err)
	}
	return image, nil
}

// prepare creates the network and image that all relays share, and returns the
// image.
func (e *Engine) prepare(ctx context.Context, api *client.Client) (image string, err error) {
	e.preparing.Lock()
	defer e.preparing.Unlock()
	if err := prepareOutside(ctx, api); err != nil {
		return "", err
	}
	if image, err = e.ownImage(ctx, api); err != nil {
		return "", fmt.Errorf("relay image: %w", err)
	}
	return image, nil
}

func prepareOutside(ctx context.Context, api *client.Client) error {
	_, err := api.NetworkInspect(ctx, externalNetwork, dockernet.InspectOptions{})
	if cerrdefs.IsNotFound(err) {
		_, err = api.NetworkCreate(ctx, externalNetwork, dockernet.CreateOptions{Driver: "bridge", Labels: map[string]string{labelRelay: ""}})
	}
	if err != nil && !cerrdefs.IsConflict(err) {
		return fmt.Errorf("network %s: %w", externalNetwork, err)
	}
	return nil
}
