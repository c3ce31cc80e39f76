package peer

import (
	"context"
	"log/slog"
	"net/http"
	"net/netip"
)

const pathOwners = "/rpc/v1/owners"

// Owners attributes TCP connections to this host's instances.
type Owners interface {
	// Owners returns the ID of the instance that has opened each connection, or "" if that is not
	// certain. A connection is the client's address and then the server's.
	Owners(ctx context.Context, conns [][2]netip.AddrPort) ([]string, error)
}

func serveOwners(mux *http.ServeMux, log *slog.Logger, o Owners) {
	if o != nil {
		serve(mux, log, pathOwners, func(r *http.Request, conns [][2]netip.AddrPort) ([]string, error) {
			return o.Owners(r.Context(), conns)
		})
	}
}

// Owners calls [Owners.Owners] on the host at address.
func (c *Client) Owners(ctx context.Context, address string, conns [][2]netip.AddrPort) ([]string, error) {
	return call[[]string](ctx, c, address, pathOwners, conns)
}
