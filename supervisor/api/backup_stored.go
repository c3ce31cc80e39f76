package api

import (
	"context"
	"net/url"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// StoredBackups returns the backups in a location, including those of other clusters.
func (c *Client) StoredBackups(ctx context.Context, location string) (exchange.StoredBackups, error) {
	return get[exchange.StoredBackups](ctx, c, "v1/backups/stored", url.Values{"location": {location}})
}
