package deploy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// withSharedImages adds the services that share an image with a named service to
// d.Images, so that a migration or worker never runs other code than its application. The
// notes report which services move and which stay.
func (r *Releases) withSharedImages(ctx context.Context, c state.Cluster, d exchange.Deploy) (images map[string]string, notes []string) {
	if len(d.Images) == 0 || d.Only {
		return d.Images, nil
	}
	before := c.Spec
	if d.Text != "" {
		// A file may be valid only once its images are set. specOf reports other errors.
		if parsed, _, err := r.resolve(ctx, c, []byte(d.Text), d); err == nil {
			before = parsed
		}
	}
	images = maps.Clone(d.Images)
	for _, name := range slices.Sorted(maps.Keys(before.Services)) {
		s := before.Services[name]
		var peer string
		targets := map[string]bool{}
		for _, named := range slices.Sorted(maps.Keys(d.Images)) {
			if imageOf(before.Services[named]) == imageOf(s) {
				peer = named
				targets[d.Images[named]] = true
			}
		}
		if _, named := d.Images[name]; named || peer == "" {
			continue
		}
		var stays string
		switch to := d.Images[peer]; {
		case s.Database != nil:
			stays = "it is a database"
		case len(targets) > 1:
			stays = "the services that share it get different images"
		case repository(to) != repository(imageOf(s)) && !isSideBuild(c.Scope(), to):
			stays = to + " is in another repository"
		case !r.canSetImage(ctx, c, d, images, name, to):
			stays = "an alias or override sets its image"
		default:
			images[name] = to
			notes = append(notes, fmt.Sprintf("%s shares the image of %s and also gets %s; deploy --only prevents that", name, peer, to))
			continue
		}
		notes = append(notes, fmt.Sprintf("%s shares the image of %s but keeps %s, because %s; use --image %s=IMAGE to change it", name, peer, imageOf(s), stays, name))
	}
	return images, notes
}

// canSetImage reports whether a service's image can be set in addition to the given images.
func (r *Releases) canSetImage(ctx context.Context, c state.Cluster, d exchange.Deploy, images map[string]string, service, image string) bool {
	with := maps.Clone(images)
	with[service] = image
	if _, _, err := r.specOf(ctx, c, exchange.Deploy{Text: d.Text, Project: d.Project, Images: with}); err == nil {
		return true
	}
	// If the file is invalid anyway, the deploy reports that.
	_, _, err := r.specOf(ctx, c, exchange.Deploy{Text: d.Text, Project: d.Project, Images: images})
	return err != nil
}

// imageOf returns a service's image as the compose file names it.
func imageOf(s state.Service) string { return cmp.Or(s.Container.Named, s.Container.Image) }

// repository returns an image name without its tag and digest.
func repository(image string) string {
	image, _, _ = strings.Cut(image, "@")
	if at := strings.LastIndex(image, ":"); at > strings.LastIndex(image, "/") {
		return image[:at]
	}
	return image
}

// withNotes adds the notes to an error's hint, because the error may be about a service
// that the operator did not name.
func withNotes(err error, notes []string) error {
	if e, ok := errors.AsType[*exchange.Error](err); ok && len(notes) > 0 {
		e.Hint = strings.TrimPrefix(e.Hint+"; "+strings.Join(notes, "; "), "; ")
	}
	return err
}
