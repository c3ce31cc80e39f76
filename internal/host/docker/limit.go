package docker

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// Limit changes the resource limits of one of our running containers. The error
// wraps agent.ErrCannotResize if Docker rejects the change, or if the
// container's memory usage is too close to the new limit, because cgroup v2
// kills processes that do not fit.
func (e *Engine) Limit(ctx context.Context, id string, to state.Resources) (agent.Container, error) {
	c, err := e.find(ctx, id)
	if err == nil {
		err = e.limit(ctx, c, to)
	}
	if err != nil {
		return agent.Container{}, failure(ctx, err, "change the limits of container %s", id)
	}
	return e.Inspect(ctx, c.ID)
}

func (e *Engine) limit(ctx context.Context, c container.InspectResponse, to state.Resources) error {
	if err := e.leavesRoom(ctx, c, to.MemoryLimit); err != nil {
		return err
	}
	r := resources(state.Container{Resources: to})
	if err := capCores(ctx, e, &r); err != nil {
		return err
	}
	if r.Memory > 0 {
		// At creation Docker allows as much swap as memory, and it keeps that
		// swap limit if only the memory limit changes.
		r.MemorySwap = 2 * r.Memory
		if c.HostConfig.MemorySwap < 0 {
			r.MemorySwap = -1
		}
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	_, err := e.api().ContainerUpdate(short, c.ID, container.UpdateConfig{Resources: r})
	if err != nil && !isUnavailable(err) && ctx.Err() == nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("%w: %w", agent.ErrCannotResize, err)
	}
	return err
}

// capCores lowers a CPU limit to this host's core count. Docker rejects a
// higher limit, and the same file must run on hosts of all sizes.
func capCores(ctx context.Context, e *Engine, r *container.Resources) error {
	if r.NanoCPUs <= int64(runtime.NumCPU())*1e9 {
		return nil
	}
	i, err := e.Info(ctx)
	if err != nil {
		return fmt.Errorf("compare the CPU limit with the cores of this host: %w", err)
	}
	r.NanoCPUs = min(r.NanoCPUs, int64(i.CPUs)*1e9)
	return nil
}

// maxUsedOfNewLimit is the maximum fraction of a reduced memory limit that a container
// may already be using.
const maxUsedOfNewLimit = 0.9

// leavesRoom returns an error if a container's memory usage is too close to a
// reduced limit.
func (e *Engine) leavesRoom(ctx context.Context, c container.InspectResponse, limit int64) (err error) {
	was := cmp.Or(c.HostConfig.Memory, limit+1)
	if limit == 0 || limit >= was {
		return nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	answer, err := e.api().ContainerStatsOneShot(short, c.ID)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, answer.Body.Close()) }()
	var s container.StatsResponse
	if err := json.NewDecoder(answer.Body).Decode(&s); err != nil {
		return fmt.Errorf("read its memory usage: %w", err)
	}
	if used := reading(s).Memory; float64(used) > maxUsedOfNewLimit*float64(limit) {
		return fmt.Errorf("%w: it uses %d MiB of memory, the new limit is %d MiB", agent.ErrCannotResize, used>>20, limit>>20)
	}
	return nil
}
