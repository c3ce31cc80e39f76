package socket

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
)

// This file keeps the sockets of helper containers serving through temporary errors.

const retryDelay = 100 * time.Millisecond

// Accept returns the next connection, and retries after errors such as a lack of file descriptors. It fails
// only if the listener is closed or ctx is canceled. The caller must close the listener to end a waiting call.
func Accept(ctx context.Context, on net.Listener, log *slog.Logger) (net.Conn, error) {
	for {
		c, err := on.Accept()
		switch {
		case err == nil:
			return c, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, net.ErrClosed):
			return nil, err
		}
		log.WarnContext(ctx, "cannot accept a connection, retrying", "address", on.Addr(), "err", err)
		if err := ctxtime.Sleep(ctx, retryDelay); err != nil {
			return nil, err
		}
	}
}
