package exchange

import (
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
)

// This file reports that a request must wait for another operation.

// Busy returns the error for a request that must wait for an operation.
func Busy(b state.Blocker) *Error {
	e := &Error{Status: http.StatusConflict, Message: b.InProgress(), WaitsFor: b.Phrase()}
	if b.Kind == state.OperationMigrate {
		e.Hint = "if the job hangs, abort it with supervisord stop " + b.Job.Service
	}
	return e
}

// IsBusy reports whether a request can be repeated once another operation has finished.
func IsBusy(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.WaitsFor != ""
}
