package peer

import (
	"context"
	"log/slog"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
)

const pathPullTag = "/rpc/v1/pull-tag"

// Registry uses a host's registry credentials.
type Registry interface {
	// PullTag pulls a tag, even if the host has it, and returns the image that the tag names.
	PullTag(ctx context.Context, image string) (state.Pin, error)
}

func serveRegistry(mux *http.ServeMux, log *slog.Logger, registry Registry) {
	if registry == nil {
		return
	}
	serve(mux, log, pathPullTag, func(r *http.Request, body fetchBody) (state.Pin, error) {
		return registry.PullTag(r.Context(), body.Image)
	})
}

// PullTag calls [Registry.PullTag] on the host at address.
func (c *Client) PullTag(ctx context.Context, address, image string) (state.Pin, error) {
	return call[state.Pin](ctx, c, address, pathPullTag, fetchBody{image})
}
