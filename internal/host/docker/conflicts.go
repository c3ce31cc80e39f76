package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// checkDataNotHeld returns agent.ErrHeld if a running unmanaged container writes to data
// that the launch would own, because two writers would corrupt it. Other
// services of the same compose project may share the data, since the compose
// file specifies that.
func (e *Engine) checkDataNotHeld(ctx context.Context, l agent.Launch) error {
	if !l.OwnsData {
		return nil
	}
	if err := e.checkNoOneOff(ctx, l); err != nil {
		return err
	}
	list, err := e.unmanagedContainers(ctx)
	if err != nil {
		return fmt.Errorf("check for other containers using the data: %w", err)
	}
	for _, c := range list {
		if c.Labels[composeProject] == l.Project && l.Project != "" && c.Labels[composeService] != l.Service {
			continue
		}
		for _, m := range c.Mounts {
			if m.RW && writes(l.Spec.Mounts, m) {
				return fmt.Errorf("container %s (%.12s) is using the same data (%s): stop it, or adopt it (supervisord adopt): %w",
					nameOf(c), c.ID, cmp.Or(m.Name, m.Source), agent.ErrHeld)
			}
		}
	}
	return nil
}

// unmanagedContainers returns the running containers that are not ours.
func (e *Engine) unmanagedContainers(ctx context.Context) ([]container.Summary, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{})
	if err != nil {
		return nil, err
	}
	adopted := e.adoptedHere()
	return slices.DeleteFunc(list, func(c container.Summary) bool {
		_, ours := adopted[c.ID]
		return ours || c.Labels[LabelCluster] == e.cluster || c.Labels[labelOneOff] == e.cluster || c.Labels[labelSwap] == e.cluster
	}), nil
}

// writes reports whether one of the writable mounts in own has the same source
// as there.
func writes(own []state.Mount, there container.MountPoint) bool {
	for _, m := range own {
		if m.ReadOnly || m.Source == "" || m.Type != string(there.Type) {
			continue
		}
		if m.Source == there.Name || (m.Type == string(mount.TypeBind) && m.Source == there.Source && holdsData(m.Source)) {
			return true
		}
	}
	return false
}

// holdsData reports whether a bind mount source may hold a container's own
// data. Sockets and single files, such as the Docker socket and /etc/localtime,
// are commonly shared, as are the host's system directories.
func holdsData(source string) bool {
	for _, dir := range []string{"/dev", "/proc", "/run", "/sys", "/var/run"} {
		if source == dir || strings.HasPrefix(source, dir+"/") {
			return false
		}
	}
	info, err := os.Stat(source)
	return source != "/" && source != "/tmp" && (err != nil || info.IsDir())
}

// checkPortNotHeld returns an agent.ErrHeld error naming the container that holds one of
// the launch's explicitly published ports, or nil if there is none.
func (e *Engine) checkPortNotHeld(ctx context.Context, l agent.Launch) error {
	list, err := e.unmanagedContainers(ctx)
	if err != nil {
		return errors.Join(errors.New("find the container using the port"), err)
	}
	for _, c := range list {
		for _, p := range c.Ports {
			for _, own := range l.Spec.Ports {
				if p.PublicPort != 0 && own.Published == strconv.Itoa(int(p.PublicPort)) && cmp.Or(own.Protocol, "tcp") == p.Type {
					return fmt.Errorf("container %s (%.12s) publishes port %d: stop it, or adopt it (supervisord adopt): %w",
						nameOf(c), c.ID, p.PublicPort, agent.ErrHeld)
				}
			}
		}
	}
	return nil
}
