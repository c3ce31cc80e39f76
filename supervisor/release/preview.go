package release

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Preview returns the spec that Deploy would commit on top of c, and its warnings. It
// resolves image names with pins, but pulls nothing. It returns the error that Deploy
// would for anything but a missing image, a failed backup or a missing confirmation.
func (r *Releases) Preview(ctx context.Context, c state.Cluster, d exchange.Deploy, pins Pins) (state.Spec, []string, error) {
	if !r.Cluster.Connected() {
		return state.Spec{}, nil, &exchange.Error{Status: http.StatusServiceUnavailable, Message: "this host cannot reach the cluster; use another host"}
	}
	c = c.In(r.target.Project)
	r, d, err := r.admit(c, d)
	if err != nil {
		return state.Spec{}, nil, err
	}
	dry := *r
	dry.Images = withoutFetch{}
	dry.Pin = Pins{Names: withoutFetch{pins.Names}, Log: pins.Log}.Pin
	unpulled := map[string]bool{}
	dry.Pull = func(_ context.Context, image string) (state.Pin, error) {
		unpulled[image] = true
		// An unchanged pin retains the image of the active revision.
		for _, s := range c.Spec.Services {
			if imageOf(s) == image {
				return s.Pin(), nil
			}
		}
		return state.Pin{}, nil
	}
	p, err := dry.prepare(ctx, c, d)
	spec, warnings := p.spec, p.warnings
	if err != nil {
		return spec, nil, err
	}
	for _, image := range slices.Sorted(maps.Keys(unpulled)) {
		warnings = append(warnings, fmt.Sprintf("a dry run does not pull %s; if the tag has moved, the deploy also replaces its instances", image))
	}
	if changesNothing(c, spec, d) {
		return spec, warnings, nil
	}
	if err := checkGroups(c, spec); err != nil {
		return spec, nil, err
	}
	return spec, warnings, checkCapacity(p.short)
}

// withoutFetch resolves only the names of images that this host has.
type withoutFetch struct{ Names }

func (withoutFetch) Fetch(context.Context, string) error { return nil }
