package docker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/state"
)

// CheckUnused returns an error if any running container, managed or not, can write to the
// source of one of the mounts.
func (e *Engine) CheckUnused(ctx context.Context, mounts []state.Mount) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().ContainerList(short, container.ListOptions{})
	if err != nil {
		return failure(ctx, err, "list containers")
	}
	for _, c := range list {
		for _, m := range c.Mounts {
			if m.RW && writes(mounts, m) {
				return fmt.Errorf("container %s is using %s", nameOf(c), cmp.Or(m.Name, m.Source))
			}
		}
	}
	return nil
}
