package deploy

import (
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// isSideBuild reports whether an image was built for a side project. Such an image is named
// PROJECT.SERVICE whatever the image key is, so that it shares no tag with another project.
func isSideBuild(project, image string) bool {
	return project != "" && builtFrom(image) != "" && !strings.Contains(image, "/") &&
		strings.HasPrefix(image, state.Qualify(project, ""))
}

// lastSideBuilds is lastBuilds for a side project. Without it, the services would get the image that
// the file names, which may be production's.
func lastSideBuilds(active, spec state.Spec, given map[string]string) (images map[string]string, notes []string) {
	images = map[string]string{}
	names := slices.Sorted(maps.Keys(spec.Services))
	for _, builder := range names {
		built := spec.Services[builder]
		last := imageOf(active.Services[builder])
		if !built.HasBuild || built.PullPolicy == "always" || !isSideBuild(built.Project, last) {
			continue
		}
		for _, name := range names {
			own := imageOf(active.Services[name])
			shares := imageOf(spec.Services[name]) == imageOf(built)
			// With --build --only, the builder's new image hides which services share its image key.
			leftBehind := given[builder] != "" && repository(own) == repository(last)
			switch {
			case given[name] != "":
			case leftBehind, shares && isSideBuild(built.Project, own):
				images[name] = own
			case shares:
				images[name] = last
			}
		}
		if given[builder] == "" {
			notes = append(notes, keepsBuild(builder, last))
		}
	}
	return images, notes
}
