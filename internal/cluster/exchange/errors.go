package exchange

import (
	"errors"
	"fmt"
	"net/http"

	"github.com/supervisord/supervisord/internal/state"
)

// ErrNotLeader means that only the leader can handle the request. See
// NotLeaderError.
var ErrNotLeader = errors.New("this host is not the leader")

// NotLeaderError gives the leader's address. Address is "" if no leader is
// known.
type NotLeaderError struct{ Address string }

func (e *NotLeaderError) Error() string {
	if e.Address == "" {
		return "no leader is known"
	}
	return "the leader is at " + e.Address
}

// Is reports whether target is ErrNotLeader.
func (e *NotLeaderError) Is(target error) bool { return target == ErrNotLeader }

// RemoteError is an error returned by another host.
type RemoteError struct {
	Address string
	Message string
}

func (e *RemoteError) Error() string { return fmt.Sprintf("%s: %s", e.Address, e.Message) }

// Client errors for callers to test with errors.Is. All except ErrUnreachable
// correspond to a server response.
var (
	// ErrUnreachable means that there was no response.
	ErrUnreachable = errors.New("the daemon cannot be reached")
	// ErrInvalid means that the request or a file in it is invalid (400, 405,
	// 413, 415, 422).
	ErrInvalid = errors.New("invalid request")
	// ErrForbidden means that the caller lacks permission (401, 403, 421).
	ErrForbidden = errors.New("not allowed")
	// ErrNotFound means that there is no such service, instance or path (404).
	ErrNotFound = errors.New("not found")
	// ErrRefused means that the command conflicts with the state (409).
	ErrRefused = errors.New("refused")
	// ErrUnavailable means that the command cannot be committed at the moment
	// (503).
	ErrUnavailable = errors.New("temporarily unavailable")
)

// ErrClosedCluster is returned by a Backend if no host can join the cluster.
var ErrClosedCluster = errors.New("this cluster is not open to other hosts")

// Error is the response to a failed request.
type Error struct {
	// Status is the HTTP status; it is not repeated in the body.
	Status int `json:"-"`
	// Message describes the problem, and Hint suggests a remedy if one is
	// known.
	Message string `json:"error"`
	Hint    string `json:"hint,omitempty"`
	// WaitsFor names an operation in progress. If it is set, the request can be repeated once
	// that operation has finished.
	WaitsFor string `json:"waits_for,omitempty"`
}

func (e *Error) Error() string { return e.Message }

// Is reports whether target is the sentinel error for e's status.
func (e *Error) Is(target error) bool { return target == sentinel(e.Status) }

func sentinel(status int) error {
	switch status {
	case http.StatusBadRequest, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return ErrInvalid
	case http.StatusUnauthorized, http.StatusForbidden, http.StatusMisdirectedRequest:
		return ErrForbidden
	case http.StatusNotFound:
		return ErrNotFound
	case http.StatusConflict:
		return ErrRefused
	case http.StatusServiceUnavailable:
		return ErrUnavailable
	}
	return nil
}

// refusal is a command rejection reported by another host.
type refusal string

func (r refusal) Error() string { return string(r) }

// Is reports whether target is state.ErrRefused.
func (r refusal) Is(target error) bool { return target == state.ErrRefused }

// Err returns the proposal's error, a state.Refusals, or nil if all commands
// were applied.
func (r Receipt) Err() error {
	errs := make([]error, len(r.Refused))
	for n, why := range r.Refused {
		if why != "" {
			errs[n] = refusal(why)
		}
	}
	return state.Refused(errs)
}
