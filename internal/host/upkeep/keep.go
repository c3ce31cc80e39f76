package upkeep

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file protects services that may sleep from docker system prune. Docker spares only what a
// running container uses, and a sleeping service has no container.
//
// One idle container on each host mounts all their volumes. A container can hold only one image,
// so the images are copied to the daemon's state directory instead.

const (
	// recheckInterval is the interval between checks while the state does not change.
	recheckInterval = time.Minute
	// settleTime lets a series of changes share one check.
	settleTime = 250 * time.Millisecond
)

// KeptVolumes keeps the volumes of the services that may sleep in use on one host. It holds them while
// the services are awake too, so that there is no gap when they fall asleep.
type KeptVolumes struct {
	Host string
	// Hold keeps the volumes in use, and releases all others. It skips volumes that do not exist.
	Hold func(ctx context.Context, volumes []string) error
	Log  *slog.Logger
}

// NewStep returns the step that holds the volumes.
func (v KeptVolumes) NewStep() follow.Step {
	var held, users []string
	failed := true
	next := follow.Next{Debounce: settleTime}
	return func(ctx context.Context, c state.Cluster) follow.Next {
		due := !time.Now().Before(next.At)
		if due {
			next.At = time.Now().Add(recheckInterval)
		}
		// Docker creates a volume with its first container, so a new container needs a check too.
		volumes := volumesOn(c, v.Host)
		containers := containersOn(c, v.Host)
		unchanged := slices.Equal(volumes, held) && slices.Equal(containers, users)
		if unchanged && (!due || (!failed && len(volumes) == 0)) {
			return next
		}
		err := v.Hold(ctx, volumes)
		held = volumes
		users = containers
		failed = err != nil
		if failed && ctx.Err() == nil {
			v.Log.WarnContext(ctx, "cannot protect the volumes of sleeping services from a prune, retrying", "err", err)
		}
		return next
	}
}

// volumesOn returns the sorted names of the volumes that a host must hold if it has them.
func volumesOn(c state.Cluster, host string) (names []string) {
	holds := func(service string) bool {
		scale, _ := c.Scales.Get(service)
		return c.MaySleep(service) && !scale.Stopped()
	}
	add := func(m state.Mount) {
		if m.Type == "volume" && m.Source != "" {
			names = append(names, m.Source)
		}
	}
	for name, s := range c.Services() {
		if holds(name) {
			for _, m := range s.Container.Mounts {
				add(m)
			}
		}
	}
	for _, s := range c.ExpectedStorage(host) {
		if s.Anonymous && holds(s.Service) {
			add(s.Mount())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// containersOn returns a host's containers of the services that may sleep.
func containersOn(c state.Cluster, host string) (ids []string) {
	for i := range c.Instances.Values() {
		if i.Host == host && i.Container != "" && c.MaySleep(i.Service) {
			ids = append(ids, i.Container)
		}
	}
	return ids
}
