package release

import (
	"fmt"
	"maps"
	"slices"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/internal/containers/undone"
	"github.com/supervisord/supervisord/supervisor/state"
)

// undoneDeploys warns about each service that a file takes back to an earlier image, as if it had missed a
// deploy with --image.
func undoneDeploys(c state.Cluster, spec state.Spec, d exchange.Deploy) (warnings []string) {
	if d.Text == "" {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		image, active := imageOf(s), undone.ImageOf(c.Spec, name)
		// Any retained release may have come from this file, unless its image is from before all of them.
		isOwn := func(state.Release) bool { return !slices.Contains(c.Retired, s.Container.Image) }
		if deploy, ok := undone.Deploy(c, name, image, isOwn); ok && d.Images[name] == "" {
			warnings = append(warnings, fmt.Sprintf("services.%s: the file's image %s replaces %s, which %s deployed as revision %d; "+
				"to keep that, update the file or add --image %[1]s=%[3]s", s.LocalName(), image, active, deploy.By, deploy.Revision))
		}
	}
	return warnings
}
