package server

import (
	"cmp"
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) cancel(r *http.Request) (any, error) {
	var body api.Cancel
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c := s.current(r)
	if body.Service != "" {
		body.Service = callerOf(r).qualify(body.Service)
	}
	k, err := plan.ChooseCancellation(c, body.Service, cmp.Or(body.By, "an operator"))
	if refusal, refused := errors.AsType[*plan.Refusal](err); refused {
		e := &api.Error{Status: http.StatusConflict, Message: refusal.Message, Hint: refusal.Hint}
		if refusal.Reason == plan.RefusalUnknown {
			e.Status = http.StatusNotFound
		}
		return nil, e
	} else if err != nil {
		return nil, err
	}
	s.Log.InfoContext(r.Context(), "cancellation requested", "project", c.Scope(), "task", k.Task.ID, "rollback", k.Rollback, "by", body.By)
	if k.Task.ID == "" {
		k.Command = c.Scoped(k.Command)
	}
	if err := s.proposeIfSupported(r, k.Command); err != nil {
		return nil, err
	}
	_, wasLoading := c.LoadingRollback()
	done := api.Canceled{Rollback: k.Rollback, Paused: k.Rollback != 0 && !wasLoading && s.current(r).Rollout.Paused}
	if k.Task.ID != "" {
		done.Task = &k.Task
	}
	return done, nil
}
