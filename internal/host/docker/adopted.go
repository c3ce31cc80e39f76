package docker

import (
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// adoptedHere returns the containers that this cluster has adopted on this
// host, keyed by ID.
func (e *Engine) adoptedHere() map[string]agent.Adopted {
	if e.adopted == nil {
		return nil
	}
	return e.adopted()
}

// createdByCluster reports whether this cluster created the container.
func (e *Engine) createdByCluster(c container.InspectResponse) bool {
	return c.Config.Labels[LabelCluster] == e.cluster
}

// owns reports whether this cluster created or adopted the container.
func (e *Engine) owns(c container.InspectResponse) bool {
	if e.createdByCluster(c) {
		return true
	}
	_, adopted := e.adoptedHere()[c.ID]
	return adopted
}

// describe converts Docker's description of one of our containers to the
// agent's form. For an adopted container, the data that normally comes from
// labels comes from the state.
func (e *Engine) describe(c container.InspectResponse) (agent.Container, error) {
	d, err := describe(c)
	if err != nil || e.createdByCluster(c) {
		return d, err
	}
	a, ok := e.adoptedHere()[c.ID]
	if !ok {
		return agent.Container{}, fmt.Errorf("%w of cluster %s", agent.ErrNoContainer, e.cluster)
	}
	d.Adopted = true
	d.Instance = a.Instance
	d.Service = a.Service
	d.Revision = a.Revision
	d.Address = a.Address
	return d, nil
}

// graceOf returns the seconds between the stop signal and the kill. An adopted
// container's own stop timeout is used if it is longer.
func (e *Engine) graceOf(c container.InspectResponse, seconds int) int {
	if own := c.Config.StopTimeout; own != nil && !e.createdByCluster(c) {
		return max(seconds, *own)
	}
	return seconds
}

// SetRestart sets the restart policy of one of our containers, in the syntax of
// docker run's --restart. It returns agent.ErrNoContainer if there is no such
// container.
func (e *Engine) SetRestart(ctx context.Context, id, policy string) error {
	if err := e.setRestart(ctx, id, policy); err != nil {
		return failure(ctx, err, "set the restart policy of container %s", id)
	}
	return nil
}

func (e *Engine) setRestart(ctx context.Context, id, policy string) error {
	c, err := e.find(ctx, id)
	if err != nil {
		return err
	}
	want, err := restartPolicy(policy)
	if err != nil {
		return err
	}
	if restartText(c.HostConfig.RestartPolicy) == restartText(want) {
		return nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	_, err = e.api().ContainerUpdate(short, c.ID, container.UpdateConfig{RestartPolicy: want})
	return err
}

// restartPolicy is the inverse of restartText.
func restartPolicy(text string) (container.RestartPolicy, error) {
	name, times, counted := strings.Cut(text, ":")
	p := container.RestartPolicy{Name: container.RestartPolicyMode(name)}
	if counted {
		n, err := strconv.Atoi(times)
		if err != nil {
			return p, fmt.Errorf("restart policy %q: expected NAME or NAME:TIMES", text)
		}
		p.MaximumRetryCount = n
	}
	return p, container.ValidateRestartPolicy(p)
}

func restartText(p container.RestartPolicy) string {
	switch {
	case p.Name == "":
		return string(container.RestartPolicyDisabled)
	case p.MaximumRetryCount > 0:
		return fmt.Sprintf("%s:%d", p.Name, p.MaximumRetryCount)
	}
	return string(p.Name)
}
