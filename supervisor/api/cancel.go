package api

import (
	"context"
	"net/http"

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
