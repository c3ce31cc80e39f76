// Package hooks runs the post_start and pre_stop commands of a service.
package hooks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// Exec runs a hook in a container and returns its exit code. If ctx is canceled, the command keeps running.
type Exec func(ctx context.Context, container string, h state.Hook, output io.Writer) (exitCode int, err error)

// ErrFailed is wrapped by the error of a hook that has exited with an error or has timed out.
var ErrFailed = errors.New("hook failed")

// List holds the hooks of one compose key that have yet to succeed in a container.
type List struct {
	exec        Exec
	key         string
	container   string
	environment []string
	hooks       []state.Hook
	// Timeout limits each call of Run, unless it is 0.
	Timeout time.Duration
}

// PostStart returns the post_start hooks of a container.
func (exec Exec) PostStart(s state.Service, container string) *List {
	return &List{exec, "post_start", container, s.Container.Environment, s.Container.PostStart, state.PostStartTimeout(s)}
}

// PreStop returns the pre_stop hooks of a container.
func (exec Exec) PreStop(s state.Service, container string) *List {
	return &List{exec, "pre_stop", container, s.Container.Environment, s.Container.PreStop, state.PreStopTimeout(s)}
}

// Run runs the hooks in order until one fails. The next call starts with that hook.
func (l *List) Run(ctx context.Context) error {
	limited := ctx
	if l.Timeout > 0 {
		var cancel context.CancelFunc
		limited, cancel = context.WithTimeout(ctx, l.Timeout)
		defer cancel()
	}
	for ; len(l.hooks) > 0; l.hooks = l.hooks[1:] {
		if l.exec == nil {
			return fmt.Errorf("its %s %w: this host's engine cannot run hooks", l.key, ErrFailed)
		}
		h := l.hooks[0]
		var output text.TailWriter
		code, err := l.exec(limited, l.container, h, &output)
		problem := fmt.Sprintf("exited with code %d", code)
		switch {
		case err == nil && code == 0:
			continue
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil && limited.Err() != nil:
			problem = "did not finish within " + state.Brief(l.Timeout)
		case err != nil:
			return fmt.Errorf("%s: %w", l.key, err)
		}
		if content := redact.Output(output.String(), slices.Concat(l.environment, h.Environment, h.Command)); content != "" {
			problem += ": " + text.QuoteTail(content, len(content))
		}
		// The arguments may be secret.
		return fmt.Errorf("its %s %w: %s %s", l.key, ErrFailed, h.Command[0], problem)
	}
	return nil
}
