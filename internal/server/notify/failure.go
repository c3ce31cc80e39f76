package notify

import (
	"errors"
	"net/http"
	"strconv"
	"time"
)

// failure is an error from a receiver that determines what happens to the message. After
// any other error, the message is retried with backoff.
type failure struct {
	error
	// final is set if the message must not be sent again: the receiver rejects its content,
	// or has delivered it to some of its recipients.
	final bool
	// partial is set in the second case.
	partial bool
	// deferred lists the recipients that a mail server has refused for now, while others got the
	// message. refused is set if the server has also refused a recipient permanently.
	deferred []string
	refused  bool
	// wait is the delay that the receiver requested, or 0.
	wait time.Duration
}

func (f failure) Unwrap() error { return f.error }

// failureOf returns the failure in err's chain, or the zero failure.
func failureOf(err error) failure {
	f, _ := errors.AsType[failure](err)
	return f
}

// maxRetryAfter limits the delay that a receiver can request.
const maxRetryAfter = time.Hour

// httpFailure classifies an error response. A status such as 401 or 404 is not final,
// because the same message succeeds once the URL or the secret is corrected.
func httpFailure(err error, r *http.Response, now time.Time) failure {
	f := failure{error: err}
	switch r.StatusCode {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnprocessableEntity:
		f.final = true
		return f
	}
	header := r.Header.Get("Retry-After")
	if seconds, err := strconv.ParseFloat(header, 64); err == nil && seconds > 0 {
		f.wait = time.Duration(min(seconds, maxRetryAfter.Seconds()) * float64(time.Second))
	} else if at, err := http.ParseTime(header); err == nil {
		f.wait = min(max(0, at.Sub(now)), maxRetryAfter)
	}
	return f
}
