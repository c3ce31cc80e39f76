package deploy

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/state"
)

// immutable matches image names that never move: digests, and the tags of deploy --build.
var immutable = regexp.MustCompile(`@|-[0-9a-f]{12}$`)

// pin pins the images of a deploy. It first pulls the tags for which --pull or
// pull_policy requests that.
func (r *Releases) pin(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) (state.Spec, error) {
	again := func(service string) bool {
		return d.Text != "" || d.Images[service] != "" || (d.Pull && len(d.Images) == 0)
	}
	pulled := map[string]state.Pin{}
	byDigest := map[string]state.Service{}
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		image := s.Container.Image
		wanted := s.PullPolicy == "always" || (d.Pull && s.PullPolicy != "never" && s.PullPolicy != "build")
		_, done := pulled[image]
		pulls := wanted && again(name) && r.Pull != nil && !immutable.MatchString(image)
		var err error
		switch {
		case pulls && r.sharesTag(c, image) && !changesPlatform(c, s):
			byDigest[name], err = r.pinnedByDigest(ctx, c.Spec.Services[name], image)
		case r.sparesTags(c) && (!pulls || r.rehearsal || changesPlatform(c, s)):
			var spared state.Service
			if spared, err = r.sparingPin(ctx, c, s); spared.Container.Image != "" {
				byDigest[name] = spared
			}
		}
		if _, resolved := byDigest[name]; err == nil && pulls && !done && !resolved {
			pulled[image], err = r.pullAnywhere(ctx, c, image)
		}
		if err != nil {
			return spec, &exchange.Error{Status: http.StatusConflict, Message: fmt.Sprintf("cannot pull the image of %s: %v", name, err),
				Hint: "nothing was changed; if the image is in no registry, set pull_policy: never"}
		}
	}
	active := c
	// Pin distrusts a local tag that differs from the active pin, because the tag may be
	// stale. A tag that was just pulled is not, so its active pin is hidden.
	c.Spec.Services = map[string]state.Service{}
	maps.Copy(c.Spec.Services, active.Spec.Services)
	maps.DeleteFunc(c.Spec.Services, func(name string, old state.Service) bool {
		pin, fresh := pulled[spec.Services[name].Container.Image]
		return fresh && again(name) && (pin.Digest == "" || pin.Digest != old.Container.Digest)
	})
	maps.Copy(c.Spec.Services, byDigest)
	spec = r.Pin(ctx, c, spec, func(service string) bool {
		_, resolved := byDigest[service]
		return again(service) && !resolved
	})
	if r.sparesTags(active) {
		spec = withoutDigestTags(active, spec)
	}
	if r.Projects != nil {
		spec = r.Projects.Finish(active, spec)
	}
	return spec, nil
}

// unwantedPulls warns about new images that this host lacks although their pull_policy
// forbids pulling.
func (r *Releases) unwantedPulls(ctx context.Context, c state.Cluster, spec state.Spec) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		s := spec.Services[name]
		if r.Names == nil || (s.PullPolicy != "never" && s.PullPolicy != "build") || imageOf(s) == imageOf(c.Spec.Services[name]) {
			continue
		}
		// If Docker does not respond, the deploy reports that when it fetches the image.
		if _, found, err := r.Names.Look(ctx, imageOf(s)); err == nil && !found {
			warnings = append(warnings, fmt.Sprintf("%s has pull_policy: %s, but %s lacks %s; it is copied from another host, or else pulled from its registry", name, s.PullPolicy, r.Host, imageOf(s)))
		}
	}
	return warnings
}

// sharesTag reports whether a side project must not pull a tag, because the next deploy of another
// project would then get the new image.
func (r *Releases) sharesTag(c state.Cluster, image string) bool {
	uses := func(s state.Service) bool { return images.PlainTags(imageOf(s)) == images.PlainTags(image) }
	return r.Digest != nil && c.Scope() != "" && slices.ContainsFunc(otherServices(c), uses)
}

// pinnedByDigest returns a definition whose pin is the image that a tag has in its registry. That is the
// active definition if the tag has not moved.
func (r *Releases) pinnedByDigest(ctx context.Context, active state.Service, image string) (state.Service, error) {
	digest, err := r.Digest(ctx, image)
	if err != nil || (active.Container.Named == image && active.Container.Digest == digest) {
		return active, err
	}
	return state.Service{Container: state.Container{Named: image, Image: repository(image) + "@" + digest}}, nil
}
