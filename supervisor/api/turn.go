package api

import (
	"context"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// WithoutWaiting returns a client whose backups, restores, moves and switches do not wait for other
// operations. They fail with an *Error that has WaitsFor instead.
func (c *Client) WithoutWaiting() *Client {
	copied := *c
	copied.wait = "false"
	return &copied
}

// postInTurn sends a request that may have to wait for another operation.
func postInTurn[T TaskAnswer | Standby](ctx context.Context, c *Client, path string, body any) (T, error) {
	if c.wait == "false" {
		return send[T](ctx, c, http.MethodPost, path, body)
	}
	ctx, cancel := context.WithTimeout(ctx, exchange.TurnLimit+responseHeaderTimeout)
	defer cancel()
	copied := *c
	copied.wait = "true"
	return postWithoutTimeout[T](ctx, &copied, path, body)
}
