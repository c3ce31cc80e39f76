package api

import (
	"context"
	"net/http"
)

// Reconciliation is the response to POST /v1/backups/reconcile.
type Reconciliation struct {
	// Services lists the services whose targets had unknown files, or whose host was copied.
	Services []string `json:"services"`
	// Pool reports whether the host pool was suspended, and has resumed.
	Pool bool `json:"pool,omitempty"`
}

// ReconcileBackups declares this cluster the only one that uses its backup targets, so that
// deletions resume.
func (c *Client) ReconcileBackups(ctx context.Context, a BackupAcknowledgment) (Reconciliation, error) {
	return send[Reconciliation](ctx, c, http.MethodPost, "v1/backups/reconcile", a)
}
