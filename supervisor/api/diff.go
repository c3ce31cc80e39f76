package api

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/internal/decide/diff"
)

type (
	// Diff is the response to GET /v1/revisions/{from}/diff/{to} and POST
	// /v1/deploy/dry-run. It names variables and files, but never has their contents.
	Diff = diff.Diff
	// ServiceDiff lists the differences in one service.
	ServiceDiff = diff.Service
	// ValueDiff is a key of the compose file whose value differs.
	ValueDiff = diff.Value
	// NamesDiff lists what a change adds, changes and removes.
	NamesDiff = diff.Names
)

// DryRun returns what a deploy would change.
func (c *Client) DryRun(ctx context.Context, d Deploy) (Diff, error) {
	return c.postWithoutTimeout[Diff](ctx, "v1/deploy/dry-run", d)
}

// Diff compares two retained revisions. If from is the active revision, the result
// includes the effect of a rollback.
func (c *Client) Diff(ctx context.Context, from, to uint64) (Diff, error) {
	return c.get[Diff](ctx, fmt.Sprintf("v1/revisions/%d/diff/%d", from, to), nil)
}
