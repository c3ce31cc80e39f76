package api

import (
	"cmp"
	"context"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
)

// Reconciliation is the response to POST /v1/backups/reconcile.
type Reconciliation struct {
	// Services lists the services whose targets had unknown files, or whose host was copied.
	Services []string `json:"services"`
	// Pool reports whether the host pool was suspended, and has resumed.
	Pool bool `json:"pool,omitempty"`
}

func (s *server) reconcileBackups(r *http.Request) (any, error) {
	var body BackupAcknowledgment
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	out := Reconciliation{Services: []string{}, Pool: c.Pool.Copied != ""}
	for l := range c.Ledgers.Values() {
		if !l.Found.IsZero() {
			out.Services = append(out.Services, l.Service)
		}
	}
	if len(out.Services) == 0 && !out.Pool {
		return out, nil
	}
	by := cmp.Or(body.By, "an operator")
	s.Log.InfoContext(r.Context(), "reconciling the backup targets with the state", "services", out.Services, "by", by)
	if err := s.propose(r, state.ReconcileBackups{By: by}); err != nil {
		return nil, err
	}
	return out, nil
}

// ReconcileBackups declares this cluster the only one that uses its backup targets, so that
// deletions resume.
func (c *Client) ReconcileBackups(ctx context.Context, a BackupAcknowledgment) (Reconciliation, error) {
	return send[Reconciliation](ctx, c, http.MethodPost, "v1/backups/reconcile", a)
}
