package relays

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	dockernet "github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/names"
)

// labelBalancer is the directory of a load balancer's daemon. Its labelRelay is empty, so
// that no version mistakes a load balancer for an unused relay.
const labelBalancer = "io.supervisord.vip"

// Balancers returns the engine for the daemon's load balancers, which store their files in dir.
func (e *Engine) Balancers(dir string) names.Engine { return balancers{e, dir} }

type balancers struct {
	relays *Engine
	dir    string
}

func balancerName(b names.Balancer) string {
	return "supervisord-vip-" + b.Service + "-" + b.Definition
}

func (e balancers) path(b names.Balancer) string { return filepath.Join(e.dir, b.Definition) }

// List implements names.Engine.
func (e balancers) List(ctx context.Context) (all []names.Container, err error) {
	err = e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := e.find(ctx, api)
		all = balancersAmong(list)
		return err
	})
	return all, err
}

// balancersAmong returns one entry for each definition. A connector alone counts as a load balancer that is not running.
func balancersAmong(list []container.Summary) (all []names.Container) {
	for _, c := range list {
		b := names.Balancer{Service: c.Labels[labelService], Definition: c.Labels[labelDefinition]}
		at := slices.IndexFunc(all, func(k names.Container) bool { return k.Definition == b.Definition })
		if at < 0 {
			at, all = len(all), append(all, names.Container{Balancer: b})
		}
		if c.Labels[labelConnector] == "" {
			all[at].Running = c.State == container.StateRunning
		}
	}
	return all
}

func (e balancers) find(ctx context.Context, api *client.Client, more ...filters.KeyValuePair) ([]container.Summary, error) {
	ours := filters.NewArgs(append(more, filters.Arg("label", labelBalancer+"="+e.dir))...)
	list, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: ours})
	if err != nil {
		return nil, fmt.Errorf("list load balancers: %w", err)
	}
	return list, nil
}

// Start implements names.Engine.
func (e balancers) Start(ctx context.Context, b names.Balancer) error {
	image, err := e.relays.Image(ctx)
	if err != nil {
		return err
	}
	restarted, restartErr := e.restart(ctx, b, image)
	if restarted {
		return nil
	}
	if err := e.replace(ctx, b, image); err != nil {
		return errors.Join(err, restartErr)
	}
	return nil
}

// restart starts the stopped container of a load balancer if it is up to date, and reports whether it has started.
// Clients fail meanwhile, and a busy Docker needs seconds for each step of a replacement.
func (e balancers) restart(ctx context.Context, b names.Balancer, image string) (restarted bool, err error) {
	err = e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := e.find(ctx, api, filters.Arg("label", labelDefinition+"="+b.Definition))
		at := slices.IndexFunc(list, func(c container.Summary) bool {
			isCurrent := c.ImageID == image && len(networksOf(c)) == len(b.Networks)
			return c.Labels[labelConnector] == "" && c.State == container.StateExited && isCurrent
		})
		if at < 0 {
			return err
		}
		if err := api.ContainerStart(ctx, list[at].ID, container.StartOptions{}); err != nil {
			return fmt.Errorf("restart %s: %w", balancerName(b), err)
		}
		restarted = true
		return nil
	})
	return restarted, err
}

// replace starts a load balancer in a new container.
func (e balancers) replace(ctx context.Context, b names.Balancer, image string) error {
	if err := e.Remove(ctx, b); err != nil {
		return err
	}
	if err := os.MkdirAll(e.path(b), 0o700); err != nil {
		return err
	}
	return e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := launch(ctx, api, e.translate(b, image), b.Networks[1:]); err != nil {
			return fmt.Errorf("start %s: %w", balancerName(b), err)
		}
		return nil
	})
}

// translate describes a load balancer's container. It has no restart policy, because it
// has no targets until the daemon sets them.
func (e balancers) translate(b names.Balancer, image string) docker.HelperSpec {
	h := docker.HelperSpec{
		Name: balancerName(b),
		Config: container.Config{
			Image: image, Entrypoint: []string{program, "relay"}, Cmd: []string{"--balance", "--dir", ownDir},
			Env: []string{"GOMAXPROCS=1", "GOGC=25"}, Labels: e.labels(b),
		},
		Network:      container.NetworkMode(b.Networks[0].Network),
		Endpoint:     &dockernet.EndpointSettings{Aliases: b.Networks[0].Aliases},
		Capabilities: []string{"NET_ADMIN"},
		Sysctls:      map[string]string{"net.ipv4.ip_forward": "1"},
		Mounts:       []mount.Mount{{Type: mount.TypeBind, Source: e.path(b), Target: ownDir}},
	}
	if b.Nginx.IsValid() {
		// The service's port may be below 1024.
		h.Capabilities = append(h.Capabilities, "NET_BIND_SERVICE")
	}
	if _, err := os.Stat("/proc/sys/net/ipv6"); err == nil {
		h.Sysctls["net.ipv6.conf.all.forwarding"] = "1"
	}
	return h
}

func (e balancers) labels(b names.Balancer) map[string]string {
	return map[string]string{labelBalancer: e.dir, labelRelay: "", labelService: b.Service, labelDefinition: b.Definition}
}

// removeContainers removes the containers of a load balancer that match the filters.
func (e balancers) removeContainers(ctx context.Context, b names.Balancer, only ...filters.KeyValuePair) error {
	return e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := e.find(ctx, api, append(only, filters.Arg("label", labelDefinition+"="+b.Definition))...)
		for _, c := range list {
			err = errors.Join(err, remove(ctx, api, c.ID))
		}
		return err
	})
}

// Remove implements names.Engine.
func (e balancers) Remove(ctx context.Context, b names.Balancer) error {
	if err := e.removeContainers(ctx, b); err != nil {
		return fmt.Errorf("%s: %w", balancerName(b), err)
	}
	if !filepath.IsLocal(b.Definition) || b.Definition == "." {
		return nil
	}
	return os.RemoveAll(e.path(b))
}

// Apply implements names.Engine.
func (e balancers) Apply(ctx context.Context, b names.Balancer, c vip.Config) ([]netip.Prefix, error) {
	return vip.Apply(ctx, e.path(b), c)
}

// Redirect implements names.Engine.
func (e balancers) Redirect(ctx context.Context, id string, all []vip.Redirect) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		c, err := api.ContainerInspect(ctx, id)
		if cerrdefs.IsNotFound(err) || (err == nil && !c.State.Running) {
			return nil
		}
		if err == nil {
			err = e.relays.runIn(ctx, id, "--redirect", string(text))
		}
		if err != nil {
			return fmt.Errorf("redirect container %.12s: %w", id, err)
		}
		return nil
	})
}
