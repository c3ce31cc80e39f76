package server

import (
	"cmp"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) reconcileBackups(r *http.Request) (any, error) {
	var body api.BackupAcknowledgment
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	out := api.Reconciliation{Services: []string{}, Pool: c.Pool.Copied != ""}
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
