package relays

import (
	"context"
	"fmt"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	dockernet "github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/names"
)

// labelConnector marks the connector of a load balancer, which also has the load balancer's labels.
const labelConnector = "io.supervisord.connector"

// Connectors returns the engine for the connectors of the load balancers that store their files in dir.
func (e *Engine) Connectors(dir string) names.Connectors { return balancers{e, dir} }

// Connect implements names.Connectors.
func (e balancers) Connect(ctx context.Context, b names.Balancer) error {
	if vip.CheckConnector(ctx, e.path(b)) == nil {
		return nil
	}
	image, err := e.relays.Image(ctx)
	if err != nil {
		return err
	}
	h := docker.HelperSpec{
		Name: balancerName(b) + "-connector", Network: dockernet.NetworkHost,
		Config: container.Config{
			Image: image, Entrypoint: []string{program, "relay"}, Cmd: []string{"--connect", b.Nginx.String(), "--dir", ownDir},
			Env: []string{"GOMAXPROCS=1"}, Labels: e.labels(b),
		},
		Mounts: []mount.Mount{{Type: mount.TypeBind, Source: e.path(b), Target: ownDir}},
	}
	h.Config.Labels[labelConnector] = "true"
	if err := e.removeContainers(ctx, b, filters.Arg("label", labelConnector)); err != nil {
		return fmt.Errorf("%s: %w", h.Name, err)
	}
	err = e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error { return launch(ctx, api, h, nil) })
	if err == nil {
		err = awaitConnector(ctx, e.path(b))
	}
	if err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}
	return nil
}

func awaitConnector(ctx context.Context, dir string) error {
	const every, timeout = 10 * time.Millisecond, 10 * time.Second
	for end := time.Now().Add(timeout); ; {
		err := vip.CheckConnector(ctx, dir)
		if err == nil || time.Now().After(end) || ctxtime.Sleep(ctx, every) != nil {
			return err
		}
	}
}
