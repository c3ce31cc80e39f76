package deploy

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Preview returns the spec that Deploy would commit on top of c, and its warnings. It
// resolves image names with pins, but pulls nothing. It returns the error that Deploy
// would for anything but a missing image, a failed backup or a missing confirmation.
func (r *Releases) Preview(ctx context.Context, c state.Cluster, d exchange.Deploy, pins Pins) (state.Spec, []string, error) {
	c = c.In(r.target.Project)
	unpulled := map[string]bool{}
	dry, d, err := r.withoutPulls(c, d, pins, unpulled)
	if err != nil {
		return state.Spec{}, nil, err
	}
	p, err := dry.prepare(ctx, c, d)
	spec := p.spec
	warnings := p.warnings
	if err != nil {
		return spec, nil, err
	}
	for _, image := range slices.Sorted(maps.Keys(unpulled)) {
		warnings = append(warnings,
			fmt.Sprintf("a dry run does not pull %s; if the tag has moved, the deploy also replaces its instances", image))
	}
	if changesNothing(c, spec, d) {
		return spec, warnings, nil
	}
	if err := checkGroups(c, spec); err != nil {
		return spec, nil, err
	}
	if _, err := dry.checkStorage(ctx, c, spec, d); err != nil {
		return spec, nil, err
	}
	return spec, warnings, checkCapacity(p.short)
}

// Resolve returns the spec of a deploy on top of c, for a rehearsal. Like Preview it pulls nothing, but it
// does not check whether the spec could be deployed now.
func (r *Releases) Resolve(ctx context.Context, c state.Cluster, d exchange.Deploy, pins Pins) (_ state.Spec, warnings []string, _ error) {
	c = c.In(r.target.Project)
	unpulled := map[string]bool{}
	dry, d, err := r.withoutPulls(c, d, pins, unpulled)
	if err != nil {
		return state.Spec{}, nil, err
	}
	dry.rehearsal = true
	spec, _, err := dry.pinnedSpec(ctx, c, d)
	for _, image := range slices.Sorted(maps.Keys(unpulled)) {
		warnings = append(warnings, fmt.Sprintf("a rehearsal does not pull %s again; if the tag has moved, a deploy runs another image", image))
	}
	return spec, warnings, err
}

// withoutPulls is admit for a Releases that moves no tag. It adds the images that a deploy would pull to unpulled.
func (r *Releases) withoutPulls(
	c state.Cluster, d exchange.Deploy, pins Pins, unpulled map[string]bool,
) (*Releases, exchange.Deploy, error) {
	if !r.Cluster.Connected() {
		return nil, d, &exchange.Error{Status: http.StatusServiceUnavailable, Message: "this host cannot reach the cluster; use another host"}
	}
	r, d, err := r.admit(c, d)
	if err != nil {
		return nil, d, err
	}
	dry := *r
	dry.Images = withoutFetch{}
	dry.Pin = Pins{Names: withoutFetch{pins.Names}, Log: pins.Log}.Pin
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
	return &dry, d, nil
}

// withoutFetch resolves only the names of images that this host has.
type withoutFetch struct{ Names }

func (withoutFetch) Fetch(context.Context, string) error { return nil }
