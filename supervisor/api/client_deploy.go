package api

import (
	"context"
	"net/http"
	"strconv"
)

// Deploy applies a compose file. It may block until the images have been
// pulled.
func (c *Client) Deploy(ctx context.Context, d Deploy) (Deployed, error) {
	return c.postWithoutTimeout[Deployed](ctx, "v1/deploy", d)
}

// postWithoutTimeout sends a POST request without a response timeout.
func (c *Client) postWithoutTimeout[T any](ctx context.Context, path string, body any) (T, error) {
	waiting, end := withoutResponseTimeout(c)
	defer end()
	return waiting.send[T](ctx, http.MethodPost, path, body)
}

// withoutResponseTimeout returns a copy of c without a response timeout, so only the caller's
// context limits the wait.
func withoutResponseTimeout(c *Client) (waiting *Client, end func()) {
	transport, ok := c.http.Transport.(*http.Transport)
	if !ok {
		return c, func() {}
	}
	transport = transport.Clone()
	transport.ResponseHeaderTimeout = 0
	waits := *c
	waits.http = &http.Client{Transport: transport}
	return &waits, transport.CloseIdleConnections
}

// AllPulls returns the progress of image pulls on all hosts.
func AllPulls(ctx context.Context, c *Client) (Pulls, error) {
	return c.get[Pulls](ctx, "v1/pulls", nil)
}

// Rollback restores an earlier revision. It may block until the images have
// been pulled.
func (c *Client) Rollback(ctx context.Context, r Rollback) (Deployed, error) {
	return c.postWithoutTimeout[Deployed](ctx, "v1/rollback", r)
}

// Canary returns the current or most recent canary, or ErrNotFound if there has
// never been one.
func (c *Client) Canary(ctx context.Context) (Canary, error) {
	return c.get[Canary](ctx, "v1/canary", nil)
}

// Promote makes the canary the active revision.
func (c *Client) Promote(ctx context.Context, e EndCanary) (Deployed, error) {
	return c.send[Deployed](ctx, http.MethodPost, "v1/canary/promote", e)
}

// Abort cancels the canary.
func (c *Client) Abort(ctx context.Context, e EndCanary) (Canary, error) {
	return c.send[Canary](ctx, http.MethodPost, "v1/canary/abort", e)
}

// Releases returns the retained revisions, newest first.
func (c *Client) Releases(ctx context.Context) (Releases, error) {
	return c.get[Releases](ctx, "v1/revisions", nil)
}

// Release returns one revision, including its compose file, or ErrNotFound if
// the revision is not retained.
func (c *Client) Release(ctx context.Context, revision uint64) (Release, error) {
	return c.get[Release](ctx, "v1/revisions/"+strconv.FormatUint(revision, 10), nil)
}
