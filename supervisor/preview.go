package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/api"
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

// projectBackend deploys side projects.
type projectBackend struct {
	releaseBackend
	previewBackend
}

// DeployerFor implements api.ProjectBackend.
func (b projectBackend) DeployerFor(target state.DeployTarget) api.Deployer {
	scoped := b.Releases.In(target)
	b.releaseBackend.Releases = scoped
	b.previewBackend.releases = scoped
	return b
}
