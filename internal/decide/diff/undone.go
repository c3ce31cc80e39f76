package diff

import (
	"cmp"

	"github.com/supervisord/supervisord/internal/state"
)

// This file finds the deploy that a stale compose file reverts.

// UndoneDeploy returns the release that set a service's active image, if the given image preceded it. isOwn reports
// whether a release came from the same file. If other releases have displaced all of those from the retained
// revisions, any image may have preceded it.
func UndoneDeploy(c state.Cluster, service, image string, isOwn func(state.Release) bool) (deploy state.Release, undone bool) {
	active := ImageOf(c.Spec, service)
	if active == "" || active == image {
		return deploy, false
	}
	var earlier, anyOwn bool
	for revision := c.Spec.Revision; revision > 0 && !undone; revision-- {
		r, retained := c.Releases.Get(state.ReleaseKey(revision))
		if !retained {
			continue
		}
		anyOwn = anyOwn || isOwn(r)
		earlier = earlier || ImageOf(r.Spec, service) != active
		if !earlier {
			deploy = r
		}
		undone = ImageOf(r.Spec, service) == image
	}
	forgotten := earlier && !anyOwn && uint64(c.Releases.Len()) < c.Spec.Revision
	return deploy, deploy.Revision != 0 && deploy.Back == 0 && (undone || forgotten)
}

// ImageOf returns a service's image as the file names it, or "" if there is no such service.
func ImageOf(spec state.Spec, service string) string {
	k := spec.Services[service].Container
	return cmp.Or(k.Named, k.Image)
}
