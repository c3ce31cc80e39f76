package release

import (
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/supervisor/state"
)

// checkImpliedTag limits the tags that a project token can set. A host that fetches NAME:TAG-ID or
// NAME:TAG@DIGEST also tags that image as NAME:TAG, which another project may deploy later.
func checkImpliedTag(c state.Cluster, s state.Service) error {
	image := imageOf(s)
	tag := plainTag(image)
	if !immutable.MatchString(image) || tag == "" || strings.HasSuffix(tag, ":"+s.Project) || isSideBuild(s.Project, image) {
		return nil
	}
	name, _, hasDigest := strings.Cut(image, "@")
	for _, main := range c.Main().Spec.Services {
		if theirs := imageOf(main); theirs == image || hasDigest && strings.HasPrefix(theirs, name+"@") {
			return nil
		}
	}
	return fmt.Errorf("the image of %s would also be tagged %s, which another project may use; "+
		"use --build, --upload, a digest without a tag, or a tag that does not end in 12 hex digits", s.Name, tag)
}

// checkPlatform rejects a pull for another platform, which would replace the image under a shared tag.
func checkPlatform(c state.Cluster, s state.Service) error {
	platform, image := s.Container.Settings.Platform, imageOf(s)
	if platform == "" || plainTag(image) == "" || isSideBuild(s.Project, image) {
		return nil
	}
	for h := range c.Hosts.Values() {
		if h.Platform != "" && !strings.HasPrefix(platform+"/", h.Platform+"/") {
			return fmt.Errorf("%s has platform %s, but %s is %s, so pulling %s there would change the tag for all projects; "+
				"remove platform, or use a digest without a tag", s.Name, platform, h.Name, h.Platform, image)
		}
	}
	return nil
}

// pinnedOnlyByOthers reports whether another project retains a pinned image and the view's project does not.
func pinnedOnlyByOthers(c state.Cluster, image string) bool {
	pins := func(spec state.Spec) bool {
		for _, s := range spec.Services {
			if s.Container.Image == image {
				return true
			}
		}
		return false
	}
	return slices.ContainsFunc(c.AllSpecs(), pins) && !slices.ContainsFunc(c.RetainedSpecs(), pins)
}
