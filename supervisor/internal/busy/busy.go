// Package busy reports that a request must wait for another operation.
package busy

import (
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/supervisor/exchange"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Error returns the error for a request that must wait for an operation.
func Error(b state.Blocker) *exchange.Error {
	e := &exchange.Error{Status: http.StatusConflict, Message: b.InProgress(), WaitsFor: b.Phrase()}
	if b.Kind == state.OperationMigrate {
		e.Hint = "if the job hangs, abort it with supervisord stop " + b.Job.Service
	}
	return e
}

// Is reports whether a request can be repeated once another operation has finished.
func Is(err error) bool {
	e, ok := errors.AsType[*exchange.Error](err)
	return ok && e.WaitsFor != ""
}
