package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/release"
	"github.com/supervisord/supervisord/supervisor/state"
)

// previewBackend resolves deploys for dry runs.
type previewBackend struct {
	releases *release.Releases
	pins     release.Pins
}

// Preview implements api.PreviewBackend.
func (b previewBackend) Preview(ctx context.Context, c state.Cluster, d exchange.Deploy) (state.Spec, []string, error) {
	return b.releases.Preview(ctx, c, d, b.pins)
}
