package probe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Kinds of server failure. Every error from Probe that the caller did not cause
// wraps exactly one of them.
var (
	// ErrRefused means that no connection was established: nothing is
	// listening, there is no route, or the name is unknown.
	ErrRefused = errors.New("connection refused")
	// ErrTimeout means that the connection or the complete response timed out.
	ErrTimeout = errors.New("timed out")
	// ErrBadAnswer means that the server responded, but not as a ready server
	// would.
	ErrBadAnswer = errors.New("bad response")
)

// failure is an error of one of the kinds above whose text describes what
// happened.
type failure struct {
	kind  error
	text  string
	cause error
	// responded is set if the application has handled an HTTP request.
	responded bool
	// status is the status code of that response, or 0.
	status int
}

func (f *failure) Error() string { return f.text }

func (f *failure) Unwrap() []error {
	if f.cause == nil {
		return []error{f.kind}
	}
	return []error{f.kind, f.cause}
}

func badAnswer(format string, args ...any) error {
	return &failure{kind: ErrBadAnswer, text: fmt.Sprintf(format, args...)}
}

// badResponse is badAnswer for a complete HTTP response.
func badResponse(format string, args ...any) error {
	return &failure{kind: ErrBadAnswer, text: fmt.Sprintf(format, args...), responded: true}
}

// Responded reports whether the check has reached the application, and not only a proxy for its port.
func (f *failure) Responded() bool { return f.responded }

// Misconfigured reports whether the application rejects the check's request, which more time is unlikely to change.
func (f *failure) Misconfigured() bool {
	temporary := f.status == http.StatusRequestTimeout || f.status == http.StatusTooEarly || f.status == http.StatusTooManyRequests
	return f.status/100 == 4 && !temporary
}

// classify assigns a kind to a network error. The kind is otherwise, unless err
// is a timeout or already has a kind.
func classify(ctx context.Context, doing string, err, otherwise error) error {
	if _, ok := errors.AsType[*failure](err); ok {
		return fmt.Errorf("%s: %w", doing, err)
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("%s: %w", doing, ctx.Err())
	}
	kind := otherwise
	why := err.Error()
	// net/http quotes what it cannot parse.
	if before, sent, ok := strings.Cut(why, ` "`); ok && strings.Contains(before, "malformed") {
		why = strings.TrimSuffix(before, ":") + ": " + text.Quote(strings.TrimSuffix(sent, `"`))
	}
	var timeout net.Error
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || (errors.As(err, &timeout) && timeout.Timeout()) {
		kind = ErrTimeout
		why = "no response in time"
	}
	return &failure{kind: kind, text: doing + ": " + why, cause: err}
}
