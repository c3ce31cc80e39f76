package server

import (
	"net/http"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) preparedRollback(p *state.PreparedRollback) *api.PreparedRollback {
	if p == nil {
		return nil
	}
	out := &api.PreparedRollback{ID: p.ID, To: p.Command.To, Result: p.Result, Error: suggest.In(v.Scope(), p.Error)}
	if p.Loading() {
		for _, load := range p.Loads {
			out.Progress = append(out.Progress, api.ReleaseProgress{Service: load.Service, Since: p.Began, Waiting: v.pending(load.Service)})
		}
	}
	return out
}

// lastRollbackSince returns the last rollback that was prepared under a revision or a later one.
func lastRollbackSince(c state.Cluster, revision uint64) (last state.PreparedRollback) {
	for r := range c.Releases.Values() {
		if r.Revision >= revision && r.Rollback != nil {
			last = *r.Rollback
		}
	}
	return last
}

// startRollback proposes a rollback, and returns the revision for the response.
func (s *server) startRollback(r *http.Request, c state.Cluster, p plan.Rollback, detach bool) (uint64, error) {
	cmd := p.Start(c)
	if err := s.proposeIfSupported(r, c.Scoped(cmd)); err != nil {
		return 0, err
	}
	if _, loads := cmd.(state.PrepareRollback); loads {
		return s.awaitLoads(r, c.Spec.Revision, detach)
	}
	return s.current(r).Spec.Revision, nil
}

// awaitLoads waits until the rollback that was just prepared under a revision has created its own revision,
// and returns that. If detach is set, it immediately returns the revision that has the rollback's record.
func (s *server) awaitLoads(r *http.Request, revision uint64, detach bool) (uint64, error) {
	prepared := lastRollbackSince(s.current(r), revision)
	if detach {
		return prepared.Command.Revision, nil
	}
	for {
		c, changed := s.backend.Current()
		switch p := lastRollbackSince(c.In(callerOf(r).project), revision); {
		case p.ID == 0 || p.ID != prepared.ID:
			return 0, &api.Error{Status: http.StatusConflict, Message: "another rollback has replaced this one"}
		case p.Result != 0:
			return p.Result, nil
		case p.Error != "":
			return 0, &api.Error{Status: http.StatusConflict, Message: "nothing was changed: " + p.Error}
		}
		select {
		case <-changed:
		case <-r.Context().Done():
			return 0, &api.Error{Status: http.StatusServiceUnavailable, Message: "the rollback continues to load its backups", Hint: "run supervisord status"}
		}
	}
}
