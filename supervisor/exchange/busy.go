package exchange

import (
	"errors"
	"net/http"

	"github.com/supervisord/supervisord/supervisor/state"
)

// Busy returns the error for a request that must wait for an operation.
func Busy(b state.Blocker) *Error {
	e := &Error{Status: http.StatusConflict, Message: b.InProgress(), WaitsFor: b.Phrase()}
	if b.Kind == state.OperationMigrate {
		e.Hint = "if the job hangs, abort it with supervisord stop " + b.Job.Service
	}
	return e
}

// AsBusy returns the error of a request that can be repeated once another operation has finished.
func AsBusy(err error) (*Error, bool) {
	e, ok := errors.AsType[*Error](err)
	return e, ok && e.WaitsFor != ""
}
