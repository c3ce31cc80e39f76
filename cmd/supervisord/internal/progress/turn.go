package progress

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/supervisor/api"
)

// turnInterval is the pause before a request that must wait is repeated.
const turnInterval = time.Second

// InTurn repeats a request while another operation blocks it, and prints what it waits for.
// A timeout of zero means no limit.
func InTurn[T any](ctx context.Context, out io.Writer, timeout time.Duration, request func() (T, error)) (T, error) {
	ctx, cancel := cli.WithTimeout(ctx, timeout)
	defer cancel()
	announced := ""
	for {
		response, err := request()
		busy, rejected := errors.AsType[*api.Error](err)
		if !rejected || busy.WaitsFor == "" {
			return response, err
		}
		if busy.WaitsFor != announced {
			announced = busy.WaitsFor
			fmt.Fprintf(out, "waiting for %s to finish\n", announced)
			if busy.Hint != "" {
				fmt.Fprintln(out, busy.Hint)
			}
		}
		if ctxtime.Sleep(ctx, turnInterval) != nil {
			return response, &api.Error{Status: busy.Status, Message: "nothing was started, because " + busy.Message, Hint: busy.Hint}
		}
	}
}

// Begin starts a task once no other operation blocks it.
func (w *Task) Begin(ctx context.Context, request func() (api.TaskAnswer, error)) (api.TaskAnswer, error) {
	return InTurn(ctx, w.Err, w.timeout, request)
}
