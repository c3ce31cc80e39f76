package images

import (
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// sideBuild matches PROJECT.SERVICE:latest-ID, and captures the name without the ID.
var sideBuild = regexp.MustCompile(`^([a-z0-9-]+\.[a-z0-9-]+:latest)-[0-9a-f]{12}$`)

// unused returns the retired images that no project uses under any spelling of their names.
func unused(c state.Cluster) []string {
	used := map[string]bool{}
	for _, spec := range c.AllSpecs() {
		for _, s := range spec.Services {
			for _, image := range s.Container.Calls() {
				used[shortName(image)], used[sideBuild.ReplaceAllString(image, "$1")] = true, true
			}
		}
	}
	images := slices.Clone(c.Retired)
	for _, image := range c.Retired {
		// Earlier versions also tagged a copied build without the ID, and that tag would retain the image.
		if m := sideBuild.FindStringSubmatch(image); m != nil && c.ProjectChanges > 0 {
			images = append(images, m[1])
		}
	}
	return slices.DeleteFunc(images, func(image string) bool { return used[shortName(image)] })
}

// shortName returns an image name as Docker lists it.
func shortName(image string) string {
	for _, prefix := range []string{"index.docker.io/", "docker.io/", "library/"} {
		image = strings.TrimPrefix(image, prefix)
	}
	if strings.LastIndex(image, ":") <= strings.LastIndex(image, "/") {
		return image + ":latest"
	}
	return image
}
