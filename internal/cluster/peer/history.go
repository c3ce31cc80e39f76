package peer

import (
	"context"
	"errors"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

const (
	pathRecorded = "/rpc/v1/recorded"
	pathDecided  = "/rpc/v1/decided"
	pathReplay   = "/rpc/v1/replay"
)

// History provides a host's recorded data.
type History interface {
	// Recorded returns metrics and events.
	Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error)
	// Decided returns a decision that the host made for a service as the
	// leader, or nil if it made none at that time.
	Decided(ctx context.Context, q exchange.DecidedQuery) (*exchange.Decided, error)
	// Replay replays the host's recorded decisions.
	Replay(ctx context.Context, q exchange.DecidedQuery) (exchange.Replayed, error)
}

func serveHistory(mux *http.ServeMux, log *slog.Logger, h History) {
	if h == nil {
		h = noHistory{}
	}
	serve(mux, log, pathRecorded, func(r *http.Request, q exchange.RecordedQuery) (exchange.Recorded, error) {
		return h.Recorded(r.Context(), q)
	})
	serve(mux, log, pathDecided, func(r *http.Request, q exchange.DecidedQuery) (*exchange.Decided, error) {
		return h.Decided(r.Context(), q)
	})
	serve(mux, log, pathReplay, func(r *http.Request, q exchange.DecidedQuery) (exchange.Replayed, error) {
		return h.Replay(r.Context(), q)
	})
}

// noHistory is the History of a host that records nothing.
type noHistory struct{}

var errNoHistory = errors.New("this host records no history")

// Recorded implements History.
func (noHistory) Recorded(context.Context, exchange.RecordedQuery) (exchange.Recorded, error) {
	return exchange.Recorded{}, errNoHistory
}

// Decided implements History.
func (noHistory) Decided(context.Context, exchange.DecidedQuery) (*exchange.Decided, error) {
	return nil, errNoHistory
}

// Replay implements History.
func (noHistory) Replay(context.Context, exchange.DecidedQuery) (exchange.Replayed, error) {
	return exchange.Replayed{}, errNoHistory
}

// Archive groups a Client's calls for other hosts' recorded data.
type Archive struct{ http *http.Client }

// Recorded calls [History.Recorded] on the host at address.
func (a Archive) Recorded(ctx context.Context, address string, q exchange.RecordedQuery) (exchange.Recorded, error) {
	return call[exchange.Recorded](ctx, &Client{http: a.http}, address, pathRecorded, q)
}

// Decided calls [History.Decided] on the host at address.
func (a Archive) Decided(ctx context.Context, address string, q exchange.DecidedQuery) (*exchange.Decided, error) {
	return call[*exchange.Decided](ctx, &Client{http: a.http}, address, pathDecided, q)
}

// Replay calls [History.Replay] on the host at address.
func (a Archive) Replay(ctx context.Context, address string, q exchange.DecidedQuery) (exchange.Replayed, error) {
	return call[exchange.Replayed](ctx, &Client{http: a.http}, address, pathReplay, q)
}
