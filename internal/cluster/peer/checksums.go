package peer

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
)

const pathChecksums = "/rpc/v1/checksums"

// Checksummer provides the checksums of this host's state.
type Checksummer interface {
	// Checksums returns nil if this host has no state that can be compared with the caller's.
	Checksums(ctx context.Context, q ChecksumQuery) (state.Checksums, error)
}

// ChecksumQuery has the Raft log index of the caller's state, and the version of its daemon.
type ChecksumQuery struct {
	Index   uint64 `json:"index"`
	Version string `json:"version"`
}

func serveChecksums(mux *http.ServeMux, log *slog.Logger, s Checksummer) {
	if s != nil {
		serve(mux, log, pathChecksums, func(r *http.Request, q ChecksumQuery) (state.Checksums, error) { return s.Checksums(r.Context(), q) })
	}
}

// Checksums calls [Checksummer.Checksums] on the host at address.
func (c *Client) Checksums(ctx context.Context, address string, q ChecksumQuery) (state.Checksums, error) {
	return call[state.Checksums](ctx, c, address, pathChecksums, q)
}
