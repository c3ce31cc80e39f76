package docker

import (
	"context"
	"maps"
	"strings"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/state"
)

// Labels on each of our containers. Networks and volumes that we create carry
// LabelCluster too.
const (
	// LabelCluster is the ID of the owning cluster.
	LabelCluster = "io.supervisord.cluster"
	// LabelService is the service's name in the compose file.
	LabelService = "io.supervisord.service"
	// LabelInstance is the instance's ID in the state.
	LabelInstance = "io.supervisord.instance"
	// LabelRevision is the hash of the definition that the container was
	// created from.
	LabelRevision = "io.supervisord.revision"
	// LabelScratch is the ID of the cluster that owns a restore test container,
	// and LabelTask is the task that it was created for. Such a container has
	// no LabelCluster, because it is not an instance and agents must ignore it.
	LabelScratch = "io.supervisord.scratch"
	LabelTask    = "io.supervisord.task"
	// labelSwap is the cluster ID on a helper that renames volumes. It mounts Docker's
	// directory of volumes, but writes to no service's data in it.
	labelSwap = "io.supervisord.swap"
	// LabelPort is the container port published for the load balancer, if any.
	LabelPort = "io.supervisord.port"
	// labelBalanced is "true" if the container was created without its service's DNS names.
	labelBalanced = "io.supervisord.balanced"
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
