package peer

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Link connects the daemons of one process, as in the simulation. It passes the Server at an address
// to serve, and returns serve's error or a transport error.
type Link func(ctx context.Context, address string, serve func(*Server) error) error

// NewLinkedClient returns a Client that calls over a link, without encoding. self is the caller's server ID.
// The client has no sessions.
func NewLinkedClient(self string, link Link) *Client { return &Client{self: self, link: link} }

// deliver passes the handler of a call on the host at address to use.
func (c *Client) deliver[Handler any](ctx context.Context, address, name string, use func(context.Context, Handler) error) error {
	return c.link(ctx, address, func(s *Server) error {
		f, served := s.direct[name].(Handler)
		if !served {
			return &exchange.RemoteError{Address: address, Message: "does not serve the call " + name}
		}
		return use(context.WithValue(ctx, callerKey{}, c.self), f)
	})
}
