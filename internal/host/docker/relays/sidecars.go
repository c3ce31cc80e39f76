package relays

import (
	"context"
	"fmt"
	"os"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/helpers"
)

// labelSidecar is the directory of the component that owns a helper container. Its
// labelRelay is empty, so that no version mistakes the container for an unused relay.
const labelSidecar = "io.supervisord.sidecar"

// Sidecars returns the engine for the helper containers of the component that stores its
// files in dir.
func (e *Engine) Sidecars(dir string) helpers.Engine { return sidecars{e, dir} }

type sidecars struct {
	relays *Engine
	dir    string
}

// List implements helpers.Engine.
func (e sidecars) List(ctx context.Context) (all []helpers.Container, err error) {
	err = e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", labelSidecar+"="+e.dir))})
		if err != nil {
			return fmt.Errorf("list helper containers: %w", err)
		}
		for _, c := range list {
			all = append(all, helpers.Container{ID: c.ID, Definition: c.Labels[labelDefinition], Running: c.State == container.StateRunning})
		}
		return nil
	})
	return all, err
}

// Start implements helpers.Engine.
func (e sidecars) Start(ctx context.Context, s helpers.Spec) error {
	h := e.translate(s)
	err := e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) (err error) {
		switch {
		case s.Outside:
			h.Config.Image, err = e.relays.prepare(ctx, api)
		case s.Image == "":
			h.Config.Image, err = e.relays.Image(ctx)
		}
		if err != nil {
			return err
		}
		if s.Image != "" {
			h.Config.Image = s.Image
			h.Config.Entrypoint = s.Command
		}
		return launch(ctx, api, h, nil)
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", h.Name, err)
	}
	return nil
}

// translate describes a helper container, except for its image.
func (e sidecars) translate(s helpers.Spec) docker.HelperSpec {
	seconds := stopGraceSeconds
	h := docker.HelperSpec{
		Name: s.Name + "-" + s.Definition(), Restart: true,
		Config: container.Config{
			// The mounted directories belong to the daemon's account.
			Entrypoint: append([]string{program}, s.Command...), Env: s.Env, User: daemonUser(), StopTimeout: &seconds,
			Labels: map[string]string{labelSidecar: e.dir, labelRelay: "", labelDefinition: s.Definition()},
		},
	}
	if s.Firewall {
		h.Capabilities = []string{"NET_ADMIN"}
	}
	switch {
	case s.Outside:
		h.Network = externalNetwork
	case s.Inside != "":
		// The other container is not running yet when Docker restarts its containers.
		h.Network = container.NetworkMode("container:" + s.Inside)
		h.Restart = false
	}
	for _, m := range s.Mounts {
		h.Mounts = append(h.Mounts, mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly})
	}
	return h
}

func daemonUser() string { return fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid()) }

// Remove implements helpers.Engine.
func (e sidecars) Remove(ctx context.Context, id string) error {
	return e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := remove(ctx, api, id); err != nil {
			return fmt.Errorf("helper container %.12s: %w", id, err)
		}
		return nil
	})
}
