package lbconfig

import "regexp"

// ReleaseChanging is the Site.Release of a site in the middle of a rollout. Any server may respond then, so
// nginx caches a response for at most a second, and clients must revalidate it.
const ReleaseChanging = "changing"

var releaseForm = regexp.MustCompile(`^(?:[0-9-]{0,64}|` + ReleaseChanging + `)$`)

// listRelease adds a site's release to the list of instances, so that a deploy needs no reload.
func listRelease(site Site, list func(name string, servers []Server)) {
	if site.Release != "" {
		list("_cache."+site.Release+"."+site.Service, nil)
	}
}
