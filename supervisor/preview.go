package supervisor

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/state"
)

// previewBackend resolves deploys for dry runs.
type previewBackend struct {
	releases *deploy.Releases
	pins     deploy.Pins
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
func (b projectBackend) DeployerFor(target state.DeployTarget) server.Deployer {
	scoped := b.Releases.In(target)
	b.releaseBackend.Releases = scoped
	b.previewBackend.releases = scoped
	return b
}
