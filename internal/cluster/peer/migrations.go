package peer

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"time"
)

const pathMigrations = "/rpc/v1/migrations"

// Migrations rehearses migrations on this host.
type Migrations interface {
	// Serve carries out an order, and writes its progress and its result.
	Serve(ctx context.Context, order json.RawMessage, to io.Writer) error
}

func serveMigrations(mux *http.ServeMux, m Migrations) {
	if m != nil {
		stream(mux, pathMigrations, func(r *http.Request, order json.RawMessage, to, _ io.Writer) error {
			return m.Serve(r.Context(), order, timedWriter{to.(half)})
		})
	}
}

// writeTimeout ends the rehearsal of a caller that has stopped reading.
const writeTimeout = time.Minute

// timedWriter gives each write a deadline.
type timedWriter struct{ half }

// Write implements io.Writer.
func (w timedWriter) Write(p []byte) (int, error) {
	if err := w.rc.SetWriteDeadline(time.Now().Add(writeTimeout)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return 0, err
	}
	return w.half.Write(p)
}

// RehearseMigrations calls [Migrations.Serve] on the host at address.
func (c *Client) RehearseMigrations(ctx context.Context, address string, order json.RawMessage, to io.Writer) error {
	return c.stream(ctx, address, pathMigrations, order, to, io.Discard)
}
