package release

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/supervisor/state"
)

// checkGroups returns an error if spec would split a storage group.
func checkGroups(c state.Cluster, spec state.Spec) error {
	if err := c.CheckGroups(spec); err != nil {
		return conflict(err)
	}
	return nil
}

// discardedVolumes warns about the volumes that images declare and that are removed with each
// instance. The compose file does not show them.
func (r *Releases) discardedVolumes(ctx context.Context, spec state.Spec) (warnings []string) {
	if r.ImageVolumes == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		targets, err := r.ImageVolumes(ctx, s.Container.Image)
		if err != nil {
			warnings = append(warnings, fmt.Sprintf("services.%s: cannot check the volumes of its image: %v", name, err))
		}
		for _, target := range targets {
			if s.DiscardsVolume(target) {
				warnings = append(warnings, fmt.Sprintf("services.%s: its image declares a volume at %s, whose files are "+
					"deleted with each instance, because the service can have several; to keep them, mount a volume "+
					"with x-shared: host there, or if they are temporary, list that path under volumes", name, target))
			}
		}
	}
	return warnings
}
