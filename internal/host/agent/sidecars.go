package agent

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

const ownerRestarted = "the instance whose network it shares was restarted"

var errOwnerNotRunning = errors.New("the instance whose network it shares is not running")

// ownerOf returns the running container whose network namespace a sidecar shares.
func (l Local) ownerOf(sidecar state.Instance) (Container, bool) {
	if sidecar.Owner == "" {
		return Container{}, false
	}
	for _, c := range l.Containers {
		if c.Instance == sidecar.Owner && c.Running {
			return c, true
		}
	}
	return Container{}, false
}

// awaitsOwner reports whether an instance is a sidecar that has no network namespace to join.
func (l Local) awaitsOwner(i state.Instance) bool {
	_, running := l.ownerOf(i)
	return i.Owner != "" && !running
}

// detached reports whether a sidecar's owner has been restarted, which gave it a new network namespace.
func (l Local) detached(i state.Instance, c Container) bool {
	owner, running := l.ownerOf(i)
	// If the clock has been set back, even a new sidecar appears to be older than its owner.
	return running && !c.StartedAt.IsZero() && owner.StartedAt.After(c.StartedAt) && !owner.StartedAt.After(l.Now)
}

// launchSidecar launches a container in the network namespace of an instance.
func (a *Agent) launchSidecar(ctx context.Context, l Launch, ownerID string) (Container, error) {
	owner, exists := a.view.get(ownerID)
	if !exists {
		return Container{}, errOwnerNotRunning
	}
	l.Spec.Networks = []state.Attachment{{Network: "container:" + owner.ID}}
	c, err := a.Engine.Launch(ctx, l)
	if err == nil {
		return c, nil
	}
	if now, failed := a.Engine.Inspect(ctx, owner.ID); errors.Is(failed, ErrNoContainer) || (failed == nil && !now.Running) {
		return c, errOwnerNotRunning
	}
	return c, err
}

// checkSidecars returns an error if an instance must wait for a sidecar to become ready.
func (a *Agent) checkSidecars(i state.Instance) error {
	c, _ := a.Replica.Current()
	if name := c.AwaitedSidecar(i); name != "" {
		return fmt.Errorf("its sidecar %s is not ready", name)
	}
	return nil
}

// sidecarStarts reports whether a sidecar of an instance is still starting, which its own timeout limits.
func (a *Agent) sidecarStarts(owner state.Instance) bool {
	c, _ := a.Replica.Current()
	for _, s := range c.For(owner.Service).Spec.Sidecars(owner.Service) {
		if i, _ := c.SidecarIn(owner, s.Name); i.Phase == state.Assigned || i.Phase == state.Starting {
			return true
		}
	}
	return false
}
