package api

import (
	"cmp"
	"context"
	"net/url"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// Audit is the response to GET /v1/audit.
type Audit struct {
	// Entries lists the newest matching entries, oldest first.
	Entries []state.AuditEntry `json:"entries"`
	// Stale is set if this host cannot reach the cluster, so entries may be missing.
	Stale bool `json:"stale,omitempty"`
}

// AuditQuery selects audit entries. The zero value selects the newest 100.
type AuditQuery struct {
	// Who selects the entries of one identity, or of the API token with that name.
	Who   string
	Since time.Time
	Limit int
}

// GetAudit returns entries of the cluster's audit trail.
func GetAudit(ctx context.Context, c *Client, q AuditQuery) (Audit, error) {
	values := url.Values{"who": {q.Who}, "limit": {strconv.Itoa(cmp.Or(q.Limit, exchange.DefaultAuditEntries))}}
	if !q.Since.IsZero() {
		values.Set("since", q.Since.UTC().Format(time.RFC3339Nano))
	}
	return get[Audit](ctx, c, "v1/audit", values)
}
