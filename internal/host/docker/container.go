package docker

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"time"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/go-connections/nat"
	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/host/agent"
)

// parallel is the number of containers inspected concurrently.
const parallel = 8

// List returns this cluster's containers in any state, sorted by ID. It
// inspects each one, because Docker's list is stale for a few hundred
// milliseconds after an exit and lacks PIDs, limits and exit codes.
func (e *Engine) List(ctx context.Context) ([]agent.Container, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{All: true, Filters: e.ours()})
	if err != nil {
		return nil, failure(ctx, err, "list containers")
	}
	ids := slices.Collect(maps.Keys(e.adoptedHere()))
	for _, c := range list {
		ids = append(ids, c.ID)
	}
	found := make([]agent.Container, len(ids))
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(parallel)
	for i, id := range ids {
		g.Go(func() error {
			c, err := e.Inspect(gctx, id)
			if errors.Is(err, agent.ErrNoContainer) {
				// Removed since it was listed.
				return nil
			}
			found[i] = c
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return nil, failure(ctx, err, "list containers")
	}
	found = slices.DeleteFunc(found, func(c agent.Container) bool { return c.ID == "" })
	slices.SortFunc(found, func(a, b agent.Container) int { return cmp.Compare(a.ID, b.ID) })
	return found, nil
}

func (e *Engine) ours() filters.Args {
	return filters.NewArgs(filters.Arg("label", LabelCluster+"="+e.cluster))
}

// Inspect returns the current state of a container by ID or name. It returns
// agent.ErrNoContainer if the container does not exist or is not ours.
func (e *Engine) Inspect(ctx context.Context, id string) (agent.Container, error) {
	c, err := e.find(ctx, id)
	if err != nil {
		return agent.Container{}, failure(ctx, err, "inspect container %s", id)
	}
	return e.describe(c)
}

// find returns one of our containers, or agent.ErrNoContainer. Every operation
// on a container uses the full ID returned here.
func (e *Engine) find(ctx context.Context, ref string) (container.InspectResponse, error) {
	c, err := e.inspectAny(ctx, ref)
	if err == nil && !e.owns(c) {
		return container.InspectResponse{}, fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, e.cluster)
	}
	if err == nil {
		e.rememberStopSignal(c)
	}
	return c, err
}

// inspectAny inspects a container regardless of its owner.
func (e *Engine) inspectAny(ctx context.Context, ref string) (container.InspectResponse, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	c, err := e.api().ContainerInspect(short, ref)
	switch {
	case cerrdefs.IsNotFound(err):
		return container.InspectResponse{}, agent.ErrNoContainer
	case err != nil:
		return container.InspectResponse{}, err
	case c.ContainerJSONBase == nil || c.State == nil || c.HostConfig == nil || c.Config == nil || c.NetworkSettings == nil:
		return container.InspectResponse{}, errors.New("the engine's response is incomplete")
	}
	return c, nil
}

// Start starts one of our containers that has exited. It returns ErrNoContainer
// if there is no such container.
func (e *Engine) Start(ctx context.Context, id string) error {
	c, err := e.find(ctx, id)
	if err == nil {
		err = e.checkRestart(ctx, c)
	}
	if err != nil {
		return failure(ctx, err, "start container %s", id)
	}
	limited, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	if err := e.api().ContainerStart(limited, c.ID, container.StartOptions{}); err != nil {
		return failure(ctx, err, "start container %s", id)
	}
	return nil
}

// Parking pauses and unpauses containers.
type Parking struct{ engine *Engine }

// Pause freezes the processes of one of our containers.
func (p Parking) Pause(ctx context.Context, id string) error {
	c, err := p.engine.find(ctx, id)
	if err == nil && !c.State.Paused {
		short, cancel := p.engine.withTimeout(ctx)
		defer cancel()
		err = p.engine.api().ContainerPause(short, c.ID)
	}
	if err != nil {
		return failure(ctx, err, "pause container %s", id)
	}
	return nil
}

// Unpause resumes the processes of a container. The id must be the full ID of
// one of our containers, which is never reused. Ownership is not checked first,
// because clients are waiting and the check takes longer than the unpause.
func (p Parking) Unpause(ctx context.Context, id string) error {
	short, cancel := p.engine.withTimeout(ctx)
	defer cancel()
	err := p.engine.api().ContainerUnpause(short, id)
	if err == nil {
		return nil
	}
	if c, look := p.engine.find(ctx, id); look == nil && c.State.Running && !c.State.Paused {
		return nil
	}
	return failure(ctx, err, "unpause container %s", id)
}

// Call runs a command in one of our containers. The error includes the exit
// code and the end of the command's output.
func (p Parking) Call(ctx context.Context, id string, command []string) error {
	var output bytes.Buffer
	code, err := p.engine.Exec(ctx, id, command, nil, &output, &output)
	if err != nil || code == 0 {
		return err
	}
	const longest = 500
	return fmt.Errorf("%s exited with code %d: %s", command[0], code, text.QuoteTail(output.String(), longest))
}

// Stop sends the container's stop signal, kills the container after grace
// (rounded up to whole seconds), and returns once it has exited. It succeeds if
// the container does not exist or is not ours.
func (e *Engine) Stop(ctx context.Context, id string, grace time.Duration) error {
	c, err := e.find(ctx, id)
	if errors.Is(err, agent.ErrNoContainer) {
		return nil
	}
	if err != nil {
		return failure(ctx, err, "stop container %s", id)
	}
	if c.State.Paused {
		// A paused container would miss the signal and be killed after the
		// grace period.
		if err := e.Unpause(ctx, c.ID); err != nil {
			return err
		}
	}
	seconds := e.graceOf(c, int(math.Ceil(max(0, grace).Seconds())))
	limited, cancel := context.WithTimeout(ctx, time.Duration(seconds)*time.Second+e.timeout)
	defer cancel()
	err = e.api().ContainerStop(limited, c.ID, container.StopOptions{Timeout: &seconds})
	if err != nil && !cerrdefs.IsNotFound(err) {
		return failure(ctx, err, "stop container %s", id)
	}
	return nil
}

// Remove deletes a container and its scratch volumes, killing it if it is running.
// Volumes that may hold data stay. A missing or foreign container is not an error.
func (e *Engine) Remove(ctx context.Context, id string) error {
	c, err := e.find(ctx, id)
	if errors.Is(err, agent.ErrNoContainer) {
		return nil
	}
	if err == nil {
		err = e.removeInstance(ctx, c)
	}
	if err != nil {
		return failure(ctx, err, "remove container %s", id)
	}
	return nil
}

// delete removes a container known to be ours, by its full ID. If a removal is
// already in progress, it waits for that to finish.
func (e *Engine) delete(ctx context.Context, id string) error { return e.deleteWith(ctx, id, true) }

// deleteWith is like delete, but removes anonymous volumes only if volumes is
// set.
func (e *Engine) deleteWith(ctx context.Context, id string, volumes bool) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	err := e.api().ContainerRemove(short, id, container.RemoveOptions{Force: true, RemoveVolumes: volumes})
	if cerrdefs.IsConflict(err) && strings.Contains(err.Error(), "already in progress") {
		removed, failed := e.api().ContainerWait(short, id, container.WaitConditionRemoved)
		select {
		case <-removed:
			return nil
		case err = <-failed:
		}
	}
	if cerrdefs.IsNotFound(err) {
		return nil
	}
	return err
}

// describe converts Docker's description of a container to the agent's form.
func describe(c container.InspectResponse) (agent.Container, error) {
	started, err := parseTimestamp(c.State.StartedAt)
	if err != nil {
		return agent.Container{}, fmt.Errorf("inspect container %s: start: %w", c.ID, err)
	}
	ended, err := parseTimestamp(c.State.FinishedAt)
	if err != nil {
		return agent.Container{}, fmt.Errorf("inspect container %s: end: %w", c.ID, err)
	}
	d := agent.Container{
		ID:          c.ID,
		Name:        strings.TrimPrefix(c.Name, "/"),
		Instance:    c.Config.Labels[LabelInstance],
		Service:     c.Config.Labels[LabelService],
		Revision:    c.Config.Labels[LabelRevision],
		Balanced:    c.Config.Labels[labelBalanced] == "true",
		Running:     c.State.Running,
		Paused:      c.State.Paused,
		Health:      health(c.State.Health),
		Address:     address(c),
		Port:        nat.Port(c.Config.Labels[LabelPort]).Int(),
		IP:          firstIP(c),
		IPs:         allIPs(c),
		Mounts:      dataMounts(c),
		Identity:    identityOf(c),
		CPULimit:    cores(c.HostConfig.Resources),
		MemoryLimit: c.HostConfig.Memory,
		StartedAt:   started,
	}
	d.StartPeriod, d.RetryPeriod = healthPeriods(c.Config.Healthcheck)
	d.HealthCommand, d.HealthTimeout = healthCommand(c.Config)
	if seconds := c.Config.StopTimeout; seconds != nil && *seconds > 0 {
		d.StopGrace = time.Duration(*seconds) * time.Second
	}
	if d.Running {
		d.PID = c.State.Pid
		return d, nil
	}
	d.ExitCode = c.State.ExitCode
	d.OOMKilled = c.State.OOMKilled
	d.EndedAt = ended
	return d, nil
}

// parseTimestamp parses a timestamp. Docker's "never" becomes the zero time.
func parseTimestamp(text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	return time.Parse(time.RFC3339Nano, text)
}

func health(h *container.Health) agent.HealthStatus {
	if h == nil {
		return agent.HealthNone
	}
	if h.Status == container.Unhealthy && h.FailingStreak == 0 {
		// Docker reports a paused container as unhealthy until the first check
		// after it resumes, although no check has failed.
		return agent.HealthNone
	}
	switch s := agent.HealthStatus(h.Status); s {
	case agent.HealthStarting, agent.HealthHealthy, agent.HealthUnhealthy:
		return s
	}
	return agent.HealthNone
}

// address returns the address on which the ingress port is published. That is
// the port's first binding, because Launch puts ours before the operator's.
func address(c container.InspectResponse) string {
	port := c.Config.Labels[LabelPort]
	if port == "" {
		return ""
	}
	bindings := c.HostConfig.PortBindings[nat.Port(port+"/tcp")]
	if len(bindings) == 0 {
		return ""
	}
	return net.JoinHostPort(bindings[0].HostIP, bindings[0].HostPort)
}

// firstIP returns the container's address on the network it was created on.
func firstIP(c container.InspectResponse) string {
	networks := c.NetworkSettings.Networks
	name := c.HostConfig.NetworkMode.NetworkName()
	if name == network.NetworkDefault {
		name = network.NetworkBridge
	}
	if n := networks[name]; n != nil {
		return cmp.Or(n.IPAddress, n.GlobalIPv6Address)
	}
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if n := networks[name]; n != nil && cmp.Or(n.IPAddress, n.GlobalIPv6Address) != "" {
			return cmp.Or(n.IPAddress, n.GlobalIPv6Address)
		}
	}
	return ""
}

func allIPs(c container.InspectResponse) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(c.NetworkSettings.Networks)) {
		if n := c.NetworkSettings.Networks[name]; n != nil {
			all = append(all, n.IPAddress, n.GlobalIPv6Address)
		}
	}
	return slices.DeleteFunc(all, func(ip string) bool { return ip == "" })
}

func cores(r container.Resources) float64 {
	switch {
	case r.NanoCPUs > 0:
		return float64(r.NanoCPUs) / 1e9
	case r.CPUQuota > 0:
		return float64(r.CPUQuota) / float64(cmp.Or(r.CPUPeriod, 100_000))
	}
	return 0
}
