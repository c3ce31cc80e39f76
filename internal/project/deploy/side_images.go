package deploy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/state"
)

// Docker sets the tag of an image that it fetches, and all projects share a host's tags. Side projects and
// rehearsals therefore get such images under names that production does not resolve, whoever the caller is.

// sparesTags reports whether the request is anything but a deploy of the main project.
func (r *Releases) sparesTags(c state.Cluster) bool { return r.rehearsal || c.Scope() != "" }

// withoutDigestTags pins NAME:TAG@DIGEST under a name that leaves TAG alone. A name that the service or
// the main project runs already stays, so that no instance is replaced.
func withoutDigestTags(c state.Cluster, spec state.Spec) state.Spec {
	inProduction := map[string]bool{}
	for _, s := range c.Main().Spec.Services {
		inProduction[s.Container.Image] = true
	}
	pins := map[string]state.Pin{}
	for name, s := range spec.Services {
		image := s.Container.Image
		active := c.Spec.Services[name].Container
		runs := active.Image == image || (inProduction[image] && active.Named != image)
		tag, digest, found := strings.Cut(image, "@")
		switch untagged := repository(image) + "@" + digest; {
		case !found, image == untagged:
		case changesPlatform(c, s), active.Image == untagged:
			pins[name] = state.Pin{Image: untagged}
		case !runs:
			// Pool hosts have no registry credentials, and can copy only an image that has a tag.
			_, digits, _ := strings.Cut(digest, ":")
			pins[name] = state.Pin{Image: fmt.Sprintf("%s-%.12s", cmp.Or(builtFrom(tag), tag), digits), Digest: digest}
		}
	}
	return spec.Pinned(pins)
}

// changesPlatform reports whether a host would pull a service's image again, for another platform than its own.
func changesPlatform(c state.Cluster, s state.Service) bool {
	platform := s.Container.Settings.Platform
	active := c.Spec.Services[s.Name]
	unchanged := platform == active.Container.Settings.Platform && imageOf(s) == imageOf(active)
	if platform == "" || unchanged || isSideBuild(s.Project, imageOf(s)) {
		return false
	}
	return slices.ContainsFunc(slices.Collect(c.Hosts.Values()), func(h state.Host) bool {
		return h.Platform != "" && !strings.HasPrefix(platform+"/", h.Platform+"/")
	})
}

// sparingPin returns a definition with the pin for a service whose image cannot be fetched by its tag. It
// returns the zero value for any other service.
func (r *Releases) sparingPin(ctx context.Context, c state.Cluster, s state.Service) (none state.Service, err error) {
	image := s.Container.Image
	if strings.Contains(image, "@") {
		return none, nil
	}
	if changesPlatform(c, s) && r.Digest != nil {
		pinned, err := r.pinnedByDigest(ctx, none, image)
		if err != nil && !r.sharesTag(c, image) {
			// The image may be in no registry. The deploy fails later unless a host has it.
			return none, nil
		}
		return pinned, err
	}
	if r.Names == nil || immutable.MatchString(image) || c.Spec.Services[s.Name].Container.Named == image {
		return none, nil
	}
	for name, other := range c.Services() {
		k := other.Container
		if c.InPreview(name) || immutable.MatchString(k.Named) || images.PlainTags(k.Named) != images.PlainTags(image) {
			continue
		}
		// If this host lacks the tag, a pull would give the other project whatever the registry has now.
		if _, found, err := r.Names.Look(ctx, image); err != nil || found {
			return none, err
		}
		return state.Service{Container: state.Container{Named: image, Image: k.Image, Digest: k.Digest}}, nil
	}
	return none, nil
}

// leftToOthers reports whether a tag may name an image only because another project runs the image. A side
// project's deploy does not move such a tag on the other hosts.
func leftToOthers(c state.Cluster, image string) bool {
	runs := func(s state.Service) bool { return s.Container.Image == image }
	return c.Scope() != "" && c.Hosts.Len() > 1 && slices.ContainsFunc(otherServices(c), runs)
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
