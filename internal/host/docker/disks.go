package docker

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/state"
)

// roots holds the directories of Info, as of a time.
type roots struct {
	data, images string
	at           time.Time
}

// rootsMaxAge is the interval between queries for Docker's directories, which are expensive.
const rootsMaxAge = 10 * time.Minute

// Roots returns Info's DataRoot and ImageRoot. They are empty if Docker is on another machine or has never
// responded. An unreachable Docker is reported elsewhere, and may have stopped because its disk is full.
func (e *Engine) Roots(ctx context.Context) (data, images string) {
	var known roots
	if last := e.roots.Load(); last != nil {
		known = *last
	}
	if time.Since(known.at) >= rootsMaxAge && strings.HasPrefix(e.api().DaemonHost(), "unix://") {
		if info, err := e.Info(ctx); err == nil {
			e.roots.Store(&roots{info.DataRoot, info.ImageRoot, time.Now()})
			return info.DataRoot, info.ImageRoot
		}
	}
	return known.data, known.images
}

// containerdRoot matches the top-level key in containerd's configuration that sets its directory.
var containerdRoot = regexp.MustCompile(`\A(?:[^\[\n].*\n|\n)*?\s*root\s*=\s*["']([^"']+)`)

// ImageRootOf returns Info.ImageRoot for Docker's response.
func ImageRootOf(i system.Info) string {
	inContainerd := slices.Contains(i.DriverStatus, [2]string{"driver-type", "io.containerd.snapshotter.v1"})
	// A containerd that Docker has started itself stores its files in Docker's directory.
	if !inContainerd || (i.Containerd != nil && strings.Contains(i.Containerd.Address, "/docker/containerd/")) {
		return i.DockerRootDir
	}
	if config, err := os.ReadFile("/etc/containerd/config.toml"); err == nil {
		if root := containerdRoot.FindSubmatch(config); root != nil {
			return string(root[1])
		}
	}
	return "/var/lib/containerd"
}

// Directories returns the directories on this host that have some storage, or the directory of new volumes
// if there is none. It omits the volumes that a driver stores elsewhere.
func (e *Engine) Directories(ctx context.Context, storage []state.Mount) (dirs []string) {
	data, _ := e.Roots(ctx)
	if data == "" {
		return nil
	}
	volumes := filepath.Join(data, "volumes")
	if len(storage) == 0 {
		return []string{volumes}
	}
	for _, m := range storage {
		switch {
		case m.Type == "bind":
			dirs = append(dirs, m.Source)
		case m.Type != "volume":
		case m.Source == "":
			dirs = append(dirs, volumes)
		default:
			if dir, exists, err := e.VolumePath(ctx, m.Source); err != nil || !exists {
				dirs = append(dirs, volumes)
			} else if dir != "" {
				dirs = append(dirs, dir)
			}
		}
	}
	return dirs
}

// VolumesNamed maps each volume whose name contains a text to its directory.
func (e *Engine) VolumesNamed(ctx context.Context, part string) (map[string]string, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().VolumeList(short, volume.ListOptions{Filters: filters.NewArgs(filters.Arg("name", part))})
	if err != nil {
		return nil, failure(ctx, err, "list volumes")
	}
	dirs := map[string]string{}
	for _, v := range list.Volumes {
		dirs[v.Name] = v.Mountpoint
	}
	return dirs, nil
}
