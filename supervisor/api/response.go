package api

import "github.com/supervisord/supervisord/internal/cluster/exchange"

// Errors that the client returns; see package exchange.
var (
	ErrUnreachable   = exchange.ErrUnreachable
	ErrInvalid       = exchange.ErrInvalid
	ErrForbidden     = exchange.ErrForbidden
	ErrNotFound      = exchange.ErrNotFound
	ErrRefused       = exchange.ErrRefused
	ErrUnavailable   = exchange.ErrUnavailable
	ErrClosedCluster = exchange.ErrClosedCluster
)

// Error is the response to a failed request.
type Error = exchange.Error
