package release

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/state"
)

// In returns the Releases whose methods act on the target's project.
func (r *Releases) In(target state.DeployTarget) *Releases {
	scoped := *r
	scoped.target = target
	return &scoped
}

// current returns the view of the target's project.
func (r *Releases) current() state.Cluster {
	c, _ := r.Cluster.Current()
	return c.In(r.target.Project)
}

// propose commits commands to the target's project.
func (r *Releases) propose(ctx context.Context, cmds ...state.Command) error {
	c := r.current()
	scoped := make([]state.Command, len(cmds))
	for n, cmd := range cmds {
		scoped[n] = c.Scoped(cmd)
	}
	return r.Cluster.Propose(ctx, scoped...)
}
