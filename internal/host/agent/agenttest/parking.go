package agenttest

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
)

// Pause implements agent.Parker.
func (e *Engine) Pause(ctx context.Context, id string) error {
	return e.call(ctx, Call{"pause", e.nameOf(id)}, 5*time.Millisecond, 30*time.Millisecond, func() error { return e.freeze(id, true, ByPark) })
}

// Unpause implements agent.Parker.
func (e *Engine) Unpause(ctx context.Context, id string) error {
	return e.call(ctx, Call{"unpause", e.nameOf(id)}, 5*time.Millisecond, 30*time.Millisecond, func() error { return e.freeze(id, false, ByPark) })
}

// PauseByHand pauses or unpauses a container, as an operator might.
func (e *Engine) PauseByHand(id string, paused bool) error { return e.freeze(id, paused, Outside) }

func (e *Engine) freeze(id string, paused bool, by Doer) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	k, err := e.own(id)
	switch {
	case err != nil:
		return err
	case !k.Running:
		return fmt.Errorf("container %s is not running", k.Name)
	case k.Paused == paused:
		return nil
	}
	deed, event := Unpaused, agent.Unpaused
	if paused {
		deed, event = Paused, agent.Paused
	}
	e.o.Watch(Deed{Kind: deed, At: time.Now(), Container: k.Container, By: by})
	k.Paused = paused
	e.emit(k, agent.Event{Kind: event})
	return nil
}

// Signal implements agent.Parker.
func (e *Engine) Signal(ctx context.Context, id, signal string) error {
	return e.deliver(ctx, id, signal)
}

// Call implements agent.Parker.
func (e *Engine) Call(ctx context.Context, id string, command []string) error {
	return e.deliver(ctx, id, command[0])
}

// deliver records a signal or command sent to a container. It fails if the
// container is paused.
func (e *Engine) deliver(ctx context.Context, id, what string) error {
	return e.call(ctx, Call{"tell", e.nameOf(id)}, time.Millisecond, 5*time.Millisecond, func() error {
		e.mu.Lock()
		defer e.mu.Unlock()
		k, err := e.own(id)
		if err != nil {
			return err
		}
		if !k.Running || k.Paused {
			return fmt.Errorf("container %s does not run", k.Name)
		}
		if k.behave.Deaf {
			return fmt.Errorf("%s exited with code 1", what)
		}
		k.heard = append(k.heard, what)
		return nil
	})
}

// Heard returns the signals and commands that a container has received.
func (e *Engine) Heard(id string) []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	if k, ok := e.containers[id]; ok {
		return k.heard
	}
	return nil
}
