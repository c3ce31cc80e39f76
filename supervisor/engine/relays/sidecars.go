package relays

import (
	"context"
	"errors"
	"fmt"
	"os"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/supervisor/internal/sidecar"
)

// labelSidecar is the directory of the component that owns a helper container. Its
// labelRelay is empty, so that no version mistakes the container for an unused relay.
const labelSidecar = "io.supervisord.sidecar"

// Sidecars returns the engine for the helper containers of the component that stores its
// files in dir.
func (e *Engine) Sidecars(dir string) sidecar.Engine { return sidecars{e, dir} }

type sidecars struct {
	relays *Engine
	dir    string
}

// List implements sidecar.Engine.
func (e sidecars) List(ctx context.Context) (all []sidecar.Container, err error) {
	err = e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", labelSidecar+"="+e.dir))})
		if err != nil {
			return fmt.Errorf("list helper containers: %w", err)
		}
		for _, c := range list {
			all = append(all, sidecar.Container{ID: c.ID, Definition: c.Labels[labelDefinition], Running: c.State == container.StateRunning})
		}
		return nil
	})
	return all, err
}

// Start implements sidecar.Engine.
func (e sidecars) Start(ctx context.Context, s sidecar.Spec) error {
	name := s.Name + "-" + s.Definition()
	err := e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) (err error) {
		config, host := e.translate(s)
		switch {
		case s.Outside:
			config.Image, err = e.relays.prepare(ctx, api)
		case s.Image == "":
			config.Image, err = e.relays.Image(ctx)
		}
		if err != nil {
			return err
		}
		if s.Image != "" {
			config.Image, config.Entrypoint = s.Image, s.Command
		}
		made, err := api.ContainerCreate(ctx, config, host, nil, nil, name)
		if err != nil {
			return err
		}
		if err := api.ContainerStart(ctx, made.ID, container.StartOptions{}); err != nil {
			return errors.Join(err, e.Remove(context.WithoutCancel(ctx), made.ID))
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("start %s: %w", name, err)
	}
	return nil
}

// translate converts a helper container to Docker's form, except for its image.
func (e sidecars) translate(s sidecar.Spec) (*container.Config, *container.HostConfig) {
	seconds := stopGraceSeconds
	config := &container.Config{
		// The mounted directories belong to the daemon's account.
		Entrypoint: append([]string{program}, s.Command...), Env: s.Env, User: daemonUser(), StopTimeout: &seconds,
		Labels:      map[string]string{labelSidecar: e.dir, labelRelay: "", labelDefinition: s.Definition()},
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
	host := &container.HostConfig{
		NetworkMode: "none", ReadonlyRootfs: true, RestartPolicy: container.RestartPolicy{Name: container.RestartPolicyUnlessStopped},
		// SELinux would deny access to the directories.
		CapDrop: []string{"ALL"}, SecurityOpt: []string{"no-new-privileges", "label=disable"},
		LogConfig: container.LogConfig{Type: "json-file", Config: map[string]string{"max-size": "1m", "max-file": "2"}},
	}
	if s.Firewall {
		host.CapAdd = []string{"NET_ADMIN"}
	}
	switch {
	case s.Outside:
		host.NetworkMode = externalNetwork
	case s.Inside != "":
		// The other container is not running yet when Docker restarts its containers.
		host.NetworkMode, host.RestartPolicy = container.NetworkMode("container:"+s.Inside), container.RestartPolicy{}
	}
	for _, m := range s.Mounts {
		host.Mounts = append(host.Mounts, mount.Mount{Type: mount.TypeBind, Source: m.Source, Target: m.Target, ReadOnly: m.ReadOnly})
	}
	return config, host
}

func daemonUser() string { return fmt.Sprintf("%d:%d", os.Geteuid(), os.Getegid()) }

// Remove implements sidecar.Engine. It also removes the empty volumes that an image declares.
func (e sidecars) Remove(ctx context.Context, id string) error {
	return e.relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		if err := api.ContainerRemove(ctx, id, container.RemoveOptions{Force: true, RemoveVolumes: true}); err != nil && !cerrdefs.IsNotFound(err) {
			return fmt.Errorf("remove helper container %.12s: %w", id, err)
		}
		return nil
	})
}
