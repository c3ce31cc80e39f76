package docker

import (
	"context"
	"maps"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/state"
)

// maskImageLabels overrides the reserved labels that a container would inherit from a side project's
// image. With them, the daemon would mistake the container for a helper or instance of another project.
// Scratch containers have no project label, so all of them are covered. Docker's error is returned unchanged.
func maskImageLabels(ctx context.Context, e *Engine, config container.Config) (container.Config, error) {
	if config.Labels[state.LabelProject] == "" && config.Labels[LabelScratch] == "" {
		return config, nil
	}
	image, err := e.api().ImageInspect(ctx, config.Image)
	if err != nil || image.Config == nil {
		return config, err
	}
	config.Labels = maps.Clone(config.Labels)
	for name := range image.Config.Labels {
		if _, set := config.Labels[name]; !set && strings.HasPrefix(name, "io.supervisord.") {
			config.Labels[name] = ""
		}
	}
	return config, nil
}
