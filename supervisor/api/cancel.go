package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Cancel is the body of POST /v1/cancel.
type Cancel struct {
	// Service is the service whose data would be replaced or moved. It may be empty if there is only one choice.
	Service string `json:"service,omitempty"`
	By      string `json:"by,omitempty"`
}

// Canceled is the response to POST /v1/cancel.
type Canceled struct {
	// Task is the restore, recovery or move that was canceled. It is omitted for a rollback that had none to end.
	Task *state.Task `json:"task,omitempty"`
	// Rollback is the revision that a canceled rollback with data would have restored.
	Rollback uint64 `json:"rollback,omitempty"`
	// Paused is set if that rollback had already activated its revision, which cannot be undone automatically.
	Paused bool `json:"paused,omitempty"`
}

// Cancel cancels a restore, a move or a rollback with data that has not committed.
func (d Data) Cancel(ctx context.Context, k Cancel) (Canceled, error) {
	return send[Canceled](ctx, d.Client, http.MethodPost, "v1/cancel", k)
}

func (s *server) cancel(r *http.Request) (any, error) {
	var body Cancel
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	c := s.current(r)
	if body.Service != "" {
		body.Service = callerOf(r).qualify(body.Service)
	}
	k, err := plan.ChooseCancellation(c, body.Service, cmp.Or(body.By, "an operator"))
	if refusal, refused := errors.AsType[*plan.Refusal](err); refused {
		e := &Error{Status: http.StatusConflict, Message: refusal.Message, Hint: refusal.Hint}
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
	done := Canceled{Rollback: k.Rollback, Paused: k.Rollback != 0 && !wasLoading && s.current(r).Rollout.Paused}
	if k.Task.ID != "" {
		done.Task = &k.Task
	}
	return done, nil
}
