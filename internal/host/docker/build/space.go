package build

import (
	"context"
	"fmt"
	"strings"
	"time"

	buildtypes "github.com/docker/docker/api/types/build"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/host/docker"
)

// The build cache of a host is limited to a tenth of its disk, and to maxCache.
const cacheDivisor, maxCache = 10, 10 << 30

// housekeepingTimeout is the timeout for the calls before and after a build.
const housekeepingTimeout = 2 * time.Minute

// hostDisks returns the disks that a build writes to, if the engine is on this machine and runs a cluster's
// containers. The disk and the cache of any other engine are left to their owner.
func hostDisks(ctx context.Context, api *client.Client) ([]diskspace.Disk, error) {
	if !strings.HasPrefix(api.DaemonHost(), "unix://") {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, housekeepingTimeout)
	defer cancel()
	ours, err := api.ContainerList(ctx, container.ListOptions{Filters: filters.NewArgs(filters.Arg("label", docker.LabelCluster))})
	if err != nil || len(ours) == 0 {
		return nil, err
	}
	info, err := api.Info(ctx)
	if err != nil {
		return nil, err
	}
	return diskspace.Visible(docker.ImageRootOf(info), info.DockerRootDir), nil
}

// withinSpace runs a build, and stops it at the reserve of a host's disk. Afterward, it removes the least
// recently used build cache above the limit, or all unused cache if the disk is full.
func withinSpace(ctx context.Context, api *client.Client, tell func(string), build func(context.Context) error) error {
	disks, err := hostDisks(ctx, api)
	if err != nil && tell != nil {
		// A proxy in front of Docker may allow builds and nothing else.
		tell(fmt.Sprintf("warning: cannot watch the disk during the build: %v", err))
	}
	err = diskspace.Within(ctx, disks, 0, build)
	if len(disks) == 0 || ctx.Err() != nil {
		return err
	}
	if failed := trimCache(ctx, api, disks[0]); failed != nil && tell != nil {
		tell(fmt.Sprintf("warning: cannot limit the build cache: %v", failed))
	}
	return err
}

func trimCache(ctx context.Context, api *client.Client, disk diskspace.Disk) error {
	u, err := disk()
	if err != nil || u.Size == 0 {
		return err
	}
	var keep int64
	if u.Spare() > 0 {
		keep = min(u.Size/cacheDivisor, maxCache)
	}
	ctx, cancel := context.WithTimeout(ctx, housekeepingTimeout)
	defer cancel()
	// Engines before Docker 28 read only KeepStorage.
	_, err = api.BuildCachePrune(ctx, buildtypes.CachePruneOptions{All: true, KeepStorage: keep, ReservedSpace: keep})
	return err
}
