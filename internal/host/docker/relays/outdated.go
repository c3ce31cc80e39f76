package relays

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/helpers"
)

// Helpers finds a daemon's helper containers of all kinds. It recognizes their version by their
// image, so it needs no label that an earlier version would lack.
type Helpers struct {
	Relays *Engine
	// Cluster is the cluster's ID, and Tunnels is the directory of the taps and the inlet.
	Cluster, Tunnels string
}

// Prepare implements helpers.UpdaterEngine.
func (h Helpers) Prepare(ctx context.Context) error {
	_, err := h.Relays.Image(ctx)
	return err
}

// Outdated implements helpers.UpdaterEngine.
func (h Helpers) Outdated(ctx context.Context) (all []helpers.Outdated, err error) {
	err = h.Relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		running, err := api.ContainerList(ctx, container.ListOptions{})
		if err != nil {
			return fmt.Errorf("list containers: %w", err)
		}
		all, err = h.outdatedAmong(ctx, api, running)
		return err
	})
	return all, err
}

func (h Helpers) outdatedAmong(ctx context.Context, api *client.Client, running []container.Summary) (all []helpers.Outdated, err error) {
	if !slices.ContainsFunc(running, isHelper) {
		return nil, nil
	}
	name, err := h.Relays.imageName()
	if err != nil {
		return nil, err
	}
	current, err := api.ImageInspect(ctx, name)
	if err != nil && !cerrdefs.IsNotFound(err) {
		return nil, fmt.Errorf("inspect image %s: %w", name, err)
	}
	for _, c := range running {
		if kind, ours := h.kindOf(c); ours && c.ImageID != current.ID {
			all = append(all, helpers.Outdated{ID: c.ID, Name: nameOf(c), Kind: kind})
		}
	}
	return all, nil
}

func isHelper(c container.Summary) bool {
	_, labeled := c.Labels[labelRelay]
	return labeled
}

// kindOf returns a container's kind, or false unless it belongs to this daemon and runs the supervisord binary.
func (h Helpers) kindOf(c container.Summary) (helpers.Kind, bool) {
	switch {
	case !isHelper(c) || !strings.HasPrefix(c.Command, program+" "):
		return 0, false
	case c.Labels[labelRelay] == string(h.Relays.Dirs):
		return helpers.Relay, true
	case c.Labels[labelSidecar] == h.Tunnels:
		return helpers.Tunnel, true
	case c.Labels[docker.LabelHolder] == h.Cluster:
		return helpers.Holder, true
	}
	dir := c.Labels[labelBalancer] + c.Labels[labelSidecar]
	return helpers.Attached, dir != "" && filepath.Dir(dir) == filepath.Dir(h.Tunnels)
}

// RemoveRestarted removes the outdated relays and tunnels that Docker has restarted since the binary was
// installed, as it does after a reboot. It removes nothing if an instance may use them. It must be called
// before their owners run, which then start new containers. It returns the holders that remain to be replaced.
func (h Helpers) RemoveRestarted(ctx context.Context, installed time.Time) (holders []helpers.Outdated, err error) {
	err = h.Relays.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		running, err := api.ContainerList(ctx, container.ListOptions{})
		if err != nil {
			return fmt.Errorf("list containers: %w", err)
		}
		if used, err := h.inUse(ctx, api, running); err != nil || used {
			return err
		}
		old, err := h.outdatedAmong(ctx, api, running)
		for _, k := range old {
			started, failed := startedAt(ctx, api, k.ID)
			switch {
			case failed != nil || !started.After(installed):
			case k.Kind == helpers.Holder:
				holders = append(holders, k)
			default:
				// If the image cannot be created, as on a full disk, the old helpers must continue to serve.
				if unprepared := h.Prepare(ctx); unprepared != nil {
					return errors.Join(err, unprepared)
				}
				failed = remove(ctx, api, k.ID)
			}
			if failed != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", k.Name, failed))
			}
		}
		return err
	})
	return holders, err
}

func startedAt(ctx context.Context, api *client.Client, id string) (time.Time, error) {
	c, err := api.ContainerInspect(ctx, id)
	if err != nil {
		return time.Time{}, err
	}
	return time.Parse(time.RFC3339Nano, c.State.StartedAt)
}

// inUse reports whether a container that may be an instance shares a network with a helper. Adopted
// instances have no label, but no instance has a restart policy.
func (h Helpers) inUse(ctx context.Context, api *client.Client, running []container.Summary) (bool, error) {
	var networks []string
	for _, c := range running {
		if _, ours := h.kindOf(c); !ours {
			continue
		}
		if container.NetworkMode(c.HostConfig.NetworkMode).IsContainer() {
			return true, nil
		}
		networks = append(networks, networksOf(c)...)
	}
	shared := func(name string) bool { return slices.Contains(networks, name) }
	for _, c := range running {
		if isHelper(c) || !slices.ContainsFunc(networksOf(c), shared) {
			continue
		}
		details, err := api.ContainerInspect(ctx, c.ID)
		if err != nil {
			return false, fmt.Errorf("inspect %s: %w", nameOf(c), err)
		}
		if details.HostConfig.RestartPolicy.IsNone() {
			return true, nil
		}
	}
	return false, nil
}
