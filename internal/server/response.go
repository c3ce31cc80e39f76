package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/supervisor/api"
)

func invalid(format string, args ...any) *api.Error {
	return &api.Error{Status: http.StatusBadRequest, Message: fmt.Sprintf(format, args...)}
}

func noService(name string) *api.Error {
	return &api.Error{
		Status:  http.StatusNotFound,
		Message: fmt.Sprintf("service %q not found", name),
		Hint:    "see /v1/services for the services in the active compose file",
	}
}

func noInstance(name string) *api.Error {
	return &api.Error{
		Status:  http.StatusNotFound,
		Message: fmt.Sprintf("instance %q not found", name),
		Hint:    "it may have been replaced; see /v1/instances",
	}
}

// answer adapts f to a handler that responds with its result or its error.
func (s *server) answer(f func(*http.Request) (any, error)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		body, err := f(r)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		callerOf(r).noteResult(body)
		s.write(w, r, http.StatusOK, body)
	}
}

// fail writes an error response. An error that is not an *Error is logged and
// reported as an internal error.
func (s *server) fail(w http.ResponseWriter, r *http.Request, err error) {
	e, ok := errors.AsType[*api.Error](err)
	if !ok {
		s.Log.ErrorContext(r.Context(), "request failed", "method", r.Method, "path", r.URL.Path, "err", err)
		e = &api.Error{Status: http.StatusInternalServerError, Message: "internal error in the daemon", Hint: "check the daemon's log: journalctl -u supervisord"}
	}
	e = s.withSocketHint(r, e)
	if r.ContentLength < 0 {
		// A session's request body stays open until the caller gets the
		// response. The server responds without draining the body only if the
		// connection must be closed.
		w.Header().Set("Connection", "close")
	}
	shown := *e
	shown.Message = suggest.In(callerOf(r).project, e.Message)
	shown.Hint = suggest.In(callerOf(r).project, e.Hint)
	s.write(w, r, e.Status, &shown)
}

// setWriteDeadline starts the write deadline for the response.
func setWriteDeadline(w http.ResponseWriter) error {
	return ifSupported(http.NewResponseController(w).SetWriteDeadline(time.Now().Add(sendTimeout)))
}

// write encodes the body before sending it, so that an encoding error does not
// produce a partial response.
func (s *server) write(w http.ResponseWriter, r *http.Request, status int, body any) {
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(body); err != nil {
		s.Log.ErrorContext(r.Context(), "cannot encode response", "path", r.URL.Path, "err", err)
		http.Error(w, `{"error":"internal error in the daemon"}`, http.StatusInternalServerError)
		return
	}
	document := b.Bytes()
	// For an anonymous caller, status 400 only repeats the request, and redacting that would confirm a guess.
	c := callerOf(r)
	if verbatim := (status == http.StatusOK && c.verbatim) || (status == http.StatusBadRequest && c.role == ""); !verbatim {
		document = s.redacted(r, document)
	}
	if err := setWriteDeadline(w); err != nil {
		s.Log.ErrorContext(r.Context(), "cannot set response deadline", "err", err)
	}
	w.Header().Set("Content-Type", "application/json; charset=utf-8")
	w.Header().Set("Content-Length", strconv.Itoa(len(document)))
	w.WriteHeader(status)
	if r.Method == http.MethodHead {
		return
	}
	if _, err := w.Write(document); err != nil {
		s.Log.DebugContext(r.Context(), "client disconnected", "path", r.URL.Path, "err", err)
	}
}
