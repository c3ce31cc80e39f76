package api

import (
	"context"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Dialer opens connections to a daemon's unix socket by other means, such as SSH.
type Dialer interface {
	Dial(ctx context.Context) (net.Conn, error)
	Close() error
}

// NewClientWithDialer returns a client that connects through d, and closes d when it is
// closed. where identifies the daemon in errors.
func NewClientWithDialer(where string, d Dialer) *Client {
	transport := &http.Transport{
		ResponseHeaderTimeout: responseHeaderTimeout,
		WriteBufferSize:       writeBuffer,
		DialContext:           func(ctx context.Context, _, _ string) (net.Conn, error) { return d.Dial(ctx) },
	}
	return &Client{base: &url.URL{Scheme: "http", Host: "localhost"}, http: &http.Client{Transport: transport}, where: where, dialer: d}
}

// WithToken returns a client that sends an API token, whose limits to projects also apply on the socket.
// Any other text is ignored, because the socket needs no credential. The client shares c's connections.
func (c *Client) WithToken(token string) *Client {
	limited := *c
	if token = strings.TrimSpace(text.Decode(token)); strings.HasPrefix(token, exchange.TokenPrefix) {
		limited.token = token
	}
	return &limited
}
