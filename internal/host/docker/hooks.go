package docker

import (
	"context"
	"io"

	"github.com/docker/docker/api/types/container"

	"github.com/supervisord/supervisord/internal/state"
)

// Hooks runs post_start and pre_stop commands.
type Hooks struct{ Engine *Engine }

// Run runs a hook in one of our containers and returns its exit code. If ctx is canceled, the
// command keeps running, as with Engine.Exec.
func (hooks Hooks) Run(ctx context.Context, id string, h state.Hook, output io.Writer) (exitCode int, err error) {
	c, err := hooks.Engine.find(ctx, id)
	if err == nil {
		o := container.ExecOptions{Cmd: h.Command, User: h.User, Privileged: h.Privileged, WorkingDir: h.WorkingDir, Env: h.Environment}
		exitCode, err = hooks.Engine.execAs(ctx, c.ID, o, nil, output, output)
	}
	if err != nil {
		return 0, failure(ctx, err, "run %q in container %.12s", first(h.Command), id)
	}
	return exitCode, nil
}
