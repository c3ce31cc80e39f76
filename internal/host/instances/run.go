package instances

import (
	"context"
	"io"

	"github.com/supervisord/supervisord/internal/cluster/session"
)

// Try runs a command with an input in the instance with the given ID, and returns its exit code. It
// discards the output.
func (a All) Try(ctx context.Context, instance string, argv []string, input string) (code int, err error) {
	in := make(chan session.Frame, 2)
	in <- session.Frame{Kind: session.FrameInput, Data: []byte(input)}
	in <- session.Frame{Kind: session.FrameInputEnd}
	order := session.Order{Instance: instance, By: "supervisord", Run: &session.Command{Argv: argv}}
	return a.Session(ctx, order, in, session.NewWriter(io.Discard, nil))
}
