package deploy

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// traceKeys rejects a deploy whose file would replace a value that someone else has set since.
func (r *Releases) traceKeys(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) (state.Spec, error) {
	if r.Projects == nil || r.rehearsal {
		return spec, nil
	}
	var file state.Spec
	if d.Text != "" && len(d.Images) > 0 {
		// A file may be valid only once its images are set.
		if parsed, _, err := r.resolve(ctx, c, []byte(d.Text), d); err == nil {
			file = parsed
		}
	}
	flagged := map[string]string{}
	for name, s := range spec.Services {
		image, own := imageOf(s), imageOf(file.Services[name])
		switch {
		case d.Text != "" && builtFrom(image) != "" && d.Images[name] != "" && (s.HasBuild || builtFrom(image) == withTag(own)):
			flagged[name] = image
		case d.Images[name] != "" && image != own, d.Text == "" && image != imageOf(c.Spec.Services[name]):
			flagged[name] = own
		}
	}
	if d.Project == nil && d.Text != "" && d.Base == 0 {
		// A text without a project comes from a client too. Only the daemon's own edits have a base.
		d.Project = &state.Bundle{}
	}
	return r.Projects.TraceKeys(ctx, c, spec, d.Project, flagged)
}
