package peer

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
)

const (
	pathNewer = "/rpc/v1/newer"
	pathState = "/rpc/v1/state"
)

// Lender provides this host's state to the members that have no leader.
type Lender interface {
	// Newer waits briefly for a state that matches a query, and reports whether this host has one.
	Newer(ctx context.Context, q StateQuery) (bool, error)
	// Lend writes the state as a snapshot.
	Lend(to io.Writer) error
}

// StateQuery describes the state that a host wants.
type StateQuery struct {
	// After is the Raft log index that the state must exceed.
	After uint64 `json:"after"`
	// Current requires a host that has a leader.
	Current bool `json:"current,omitempty"`
}

func serveLender(mux *http.ServeMux, log *slog.Logger, l Lender) {
	if l != nil {
		serve(mux, log, pathNewer, func(r *http.Request, q StateQuery) (bool, error) { return l.Newer(r.Context(), q) })
		stream(mux, pathState, func(_ *http.Request, _ none, to, _ io.Writer) error { return l.Lend(to) })
	}
}

// Newer calls [Lender.Newer] on the host at address.
func (c *Client) Newer(ctx context.Context, address string, q StateQuery) (bool, error) {
	return call[bool](ctx, c, address, pathNewer, q)
}

// State calls [Lender.Lend] on the host at address.
func (c *Client) State(ctx context.Context, address string, to io.Writer) error {
	if err := c.stream(ctx, address, pathState, none{}, to, io.Discard); err != nil {
		return fmt.Errorf("state: %w", err)
	}
	return nil
}
