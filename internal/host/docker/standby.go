package docker

import (
	"context"
	"slices"
)

// withLimits adds a standby's limits to its command, which may come from the image.
func withLimits(ctx context.Context, e *Engine, c creation) (creation, error) {
	if c.limits.IsZero() {
		return c, nil
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	image, err := e.api().ImageInspect(short, c.config.Image)
	if err != nil {
		return c, err
	}
	config := *c.config
	// As in Docker, a custom entrypoint discards the image's command.
	if len(config.Entrypoint) == 0 && image.Config != nil {
		if len(config.Cmd) == 0 {
			config.Cmd = image.Config.Cmd
		}
		if config.Entrypoint == nil {
			config.Entrypoint = image.Config.Entrypoint
		}
	}
	argv := c.limits.AddTo(slices.Concat(config.Entrypoint, config.Cmd))
	if n := len(config.Entrypoint); n > 0 {
		config.Entrypoint = argv[:n]
		argv = argv[n:]
	}
	config.Cmd, c.config = argv, &config
	return c, nil
}
