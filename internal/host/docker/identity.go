package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/hostdir"
	"github.com/supervisord/supervisord/internal/state"
)

// identityOf returns what the data in a container's mounts depends on. The directories of an exited container
// are omitted, because others may have taken their place.
func identityOf(c container.InspectResponse) (id state.Identity) {
	if ownsHostname(c.HostConfig) {
		id.Hostname = c.Config.Hostname
	}
	for _, m := range c.Mounts {
		if !m.RW || !c.State.Running {
			continue
		}
		if dir := hostdir.ID(m.Source); dir != "" {
			if id.Directories == nil {
				id.Directories = map[string]string{}
			}
			id.Directories[path.Clean(m.Destination)] = dir
		}
	}
	return id
}

func ownsHostname(h *container.HostConfig) bool {
	return !h.NetworkMode.IsHost() && !h.NetworkMode.IsContainer() && !h.UTSMode.IsHost()
}

// hostPath returns the directory of the host that has a mount's files while no container runs, or "".
func (e *Engine) hostPath(ctx context.Context, m state.Mount) (string, error) {
	if m.Type == string(mount.TypeBind) {
		return m.Source, nil
	}
	if m.Source == "" {
		return "", nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	v, err := e.api().VolumeInspect(short, m.Source)
	switch {
	case cerrdefs.IsNotFound(err):
		return "", nil
	case err != nil:
		return "", failure(ctx, err, "inspect volume %s", m.Source)
	case v.Driver == "local" && len(v.Options) == 0:
		return filepath.Join(v.Mountpoint, m.Subpath), nil
	case v.Driver == "local" && slices.Contains(strings.Split(v.Options["o"], ","), "bind"):
		return filepath.Join(v.Options["device"], m.Subpath), nil
	}
	return "", nil
}

// checkDirectories returns an *agent.MissingStorageError if an empty directory has taken the place of storage.
func (e *Engine) checkDirectories(ctx context.Context, storage []state.Storage) error {
	for _, s := range storage {
		if s.Directory == "" || isTemporary(s) {
			continue
		}
		// Docker reports the entire volume as the source of a subpath.
		dir, err := e.hostPath(ctx, state.Mount{Type: s.Type, Source: s.Source})
		if err != nil {
			return err
		}
		if lost, err := hostdir.IsLost(dir, s.Directory); err != nil {
			return fmt.Errorf("check %s: %w", s.Mount().Place(), err)
		} else if lost {
			return &agent.MissingStorageError{Storage: s, Fault: state.StorageEmpty}
		}
	}
	return nil
}

// checkMounted returns an error if a container would get an empty directory in place of a file system that is not
// mounted. It covers storage without a record: a first start's, and storage that all hosts share.
func checkMounted(mounts []state.Mount) error {
	fstab, err := os.ReadFile("/etc/fstab")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("check that the file systems are mounted: %w", err)
	}
	for _, m := range mounts {
		if m.Type != string(mount.TypeBind) {
			continue
		}
		if at, err := hostdir.Unmounted(string(fstab), m.Source); err != nil {
			return fmt.Errorf("check %s: %w", m.Place(), err)
		} else if at != "" {
			return fmt.Errorf("%s is empty, because %s is not mounted; mount it, or remove it from /etc/fstab", m.Place(), at)
		}
	}
	return nil
}

// rabbitNodes is the directory in which RabbitMQ has a subdirectory NODE@HOSTNAME for each name that it has had.
const rabbitNodes = "/var/lib/rabbitmq/mnesia"

// hostnameFor returns the hostname under which a launch finds its data, or "" to let Docker choose one.
func (e *Engine) hostnameFor(ctx context.Context, l agent.Launch) (string, error) {
	if !l.OwnsData {
		return "", nil
	}
	// The innermost mount has the directory.
	var holder state.Mount
	for _, m := range l.Spec.Mounts {
		if strings.HasPrefix(rabbitNodes+"/", path.Clean(m.Target)+"/") && len(m.Target) > len(holder.Target) {
			holder = m
		}
	}
	dir, err := e.hostPath(ctx, holder)
	if dir == "" {
		return l.Hostname, err
	}
	return rabbitHostname(dir+strings.TrimPrefix(rabbitNodes, path.Clean(holder.Target)), l.Hostname)
}

// rabbitHostname returns the recorded hostname if RabbitMQ has data under it, and otherwise the hostname that it
// had last. No record exists for data that docker compose has left, or that comes from another cluster's backup.
func rabbitHostname(dir, recorded string) (string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("find the hostname of RabbitMQ's data: %w", err)
	}
	var last string
	var lastUsed time.Time
	for _, entry := range entries {
		_, name, isNode := strings.Cut(entry.Name(), "@")
		if !isNode || !entry.IsDir() || name == "localhost" || strings.HasSuffix(name, "-plugins-expand") {
			continue
		}
		if name == recorded {
			return name, nil
		}
		info, err := entry.Info()
		if err != nil {
			return "", fmt.Errorf("find the hostname of RabbitMQ's data: %w", err)
		}
		if info.ModTime().After(lastUsed) {
			last, lastUsed = name, info.ModTime()
		}
	}
	return cmp.Or(last, recorded), nil
}
