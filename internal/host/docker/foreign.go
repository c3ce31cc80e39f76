package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/host/adoption"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// Labels set by docker compose versions 1 and 2.
const (
	composeProject = "com.docker.compose.project"
	composeService = "com.docker.compose.service"
	// composeOneOff is "True" on containers started by "docker compose run".
	composeOneOff = "com.docker.compose.oneoff"
)

// Project lists the containers of a docker compose project that no cluster
// created, in any state, sorted by name. It omits one-off containers.
func (e *Engine) Project(ctx context.Context, project string) ([]adoption.Found, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{
		All: true, Filters: filters.NewArgs(filters.Arg("label", composeProject+"="+project)),
	})
	if err != nil {
		return nil, failure(ctx, err, "list the containers of docker compose project %s", project)
	}
	var all []adoption.Found
	for _, c := range list {
		if c.Labels[LabelCluster] != "" || strings.EqualFold(c.Labels[composeOneOff], "true") {
			continue
		}
		all = append(all, adoption.Found{
			Container: c.ID, Name: nameOf(c), Service: c.Labels[composeService],
			Running: alive(c),
		})
	}
	slices.SortFunc(all, func(a, b adoption.Found) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.Container, b.Container))
	})
	return all, nil
}

func nameOf(c container.Summary) string {
	// Links from other containers also appear as names, but contain a slash.
	for _, name := range c.Names {
		if name = strings.TrimPrefix(name, "/"); !strings.Contains(name, "/") {
			return name
		}
	}
	return c.ID
}

func alive(c container.Summary) bool {
	return c.State == container.StateRunning || c.State == container.StateRestarting || c.State == container.StatePaused
}

// Foreign describes an unmanaged container by ID or name. It returns
// adoption.ErrNoContainer if there is no such container.
func (e *Engine) Foreign(ctx context.Context, ref string) (adoption.Foreign, error) {
	c, err := e.inspectAny(ctx, ref)
	if err != nil {
		if err = failure(ctx, err, "inspect container %s", ref); errors.Is(err, agent.ErrNoContainer) {
			err = fmt.Errorf("%w: %w", adoption.ErrNoContainer, err)
		}
		return adoption.Foreign{}, err
	}
	f := foreign(c)
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	// The image may have been removed while its container is still running.
	if image, err := e.api().ImageInspect(short, c.Image); err == nil && image.Config != nil {
		f.FromImage = adoption.Settings{
			Environment: image.Config.Env, Command: image.Config.Cmd, Entrypoint: image.Config.Entrypoint,
			User: image.Config.User, WorkingDir: image.Config.WorkingDir,
		}
	}
	return f, nil
}

func foreign(c container.InspectResponse) adoption.Foreign {
	f := adoption.Foreign{
		ID: c.ID, Name: strings.TrimPrefix(c.Name, "/"),
		Project: c.Config.Labels[composeProject], Service: c.Config.Labels[composeService],
		Cluster: c.Config.Labels[LabelCluster], Running: c.State.Running,
		AutoRemove: c.HostConfig.AutoRemove, Restart: restartText(c.HostConfig.RestartPolicy), Image: c.Config.Image,
		Own: adoption.Settings{
			Environment: c.Config.Env, Command: c.Config.Cmd, Entrypoint: c.Config.Entrypoint,
			User: c.Config.User, WorkingDir: c.Config.WorkingDir,
		},
		Networks: map[string]string{}, CPULimit: cores(c.HostConfig.Resources), Memory: c.HostConfig.Memory,
	}
	switch {
	case c.State.Paused:
		f.Busy = "paused"
	case c.State.Restarting:
		f.Busy = "restarting"
	}
	for _, m := range c.Mounts {
		source := m.Source
		if m.Type == mount.TypeVolume {
			source = m.Name
		}
		f.Mounts = append(f.Mounts, state.Mount{Type: string(m.Type), Source: source, Target: m.Destination, ReadOnly: !m.RW})
	}
	slices.SortFunc(f.Mounts, func(a, b state.Mount) int { return cmp.Compare(a.Target, b.Target) })
	for name, n := range c.NetworkSettings.Networks {
		if n != nil {
			f.Networks[name] = cmp.Or(n.IPAddress, n.GlobalIPv6Address)
		}
	}
	for port, bindings := range c.NetworkSettings.Ports {
		for _, b := range bindings {
			f.Ports = append(f.Ports, state.Port{HostIP: b.HostIP, Published: b.HostPort, Target: uint32(port.Int()), Protocol: port.Proto()})
		}
	}
	slices.SortFunc(f.Ports, func(a, b state.Port) int {
		return cmp.Or(cmp.Compare(a.Target, b.Target), cmp.Compare(a.HostIP, b.HostIP), cmp.Compare(a.Published, b.Published))
	})
	return f
}
