package release

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

// traceKeys rejects a deploy whose file would replace a value that someone else has set since.
func (r *Releases) traceKeys(ctx context.Context, c state.Cluster, spec state.Spec, d exchange.Deploy) (state.Spec, error) {
	if !r.storesProjects(c) || r.rehearsal {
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
		active := imageOf(c.Spec.Services[name])
		switch {
		case d.Images[name] != "", d.Text == "" && imageOf(s) != active:
			flagged[name] = imageOf(file.Services[name])
		case d.Text != "" && builtFrom(active) == withTag(imageOf(s)):
			// The file gives up the builds of its own image, as with pull_policy: always.
			flagged[name] = ""
		}
	}
	return r.Projects.TraceKeys(ctx, c, spec, d.Project, flagged)
}
