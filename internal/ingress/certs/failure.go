package certs

import (
	"errors"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/supervisord/supervisord/internal/state"
)

// Failure describes a failed certificate order.
type Failure struct {
	// Detail is the CA's error message, or the reason the CA could not be
	// contacted.
	Detail string
	// Unreachable reports whether the CA did not respond or had a server error.
	Unreachable bool
	// Limited reports whether the CA rate-limited the order.
	Limited bool
	// retryAt is the end of the rate limit, or zero if the CA has not reported it.
	retryAt time.Time
	err     error
}

func (f *Failure) Error() string { return f.Detail }

// Unwrap returns the underlying error.
func (f *Failure) Unwrap() error { return f.err }

// nextAttempt returns FailCertOrder.RetryAt, or zero for the usual backoff. That backoff also counts the frequent
// attempts during an outage of the CA, so one rejection after an outage would pause orders for a day. The pause
// grows by only one step from the last order's instead.
func (f *Failure) nextAttempt(last state.CertOrder, now time.Time) time.Time {
	if f.Limited || f.Unreachable || last.Ended.IsZero() {
		return f.retryAt
	}
	pause := last.Next.Sub(last.Ended)
	for n := 1; n <= last.Failures; n++ {
		// Each step at least doubles. The margin allows for the time that the last commit took.
		if step := state.CertBackoff(n); step > pause+pause/2 {
			return now.Add(step)
		}
	}
	return time.Time{}
}

// asFailure converts a certmagic error to a Failure. It returns nil if err is
// nil.
func asFailure(err error) error {
	if err == nil {
		return nil
	}
	f := &Failure{Detail: err.Error(), err: err}
	if p, ok := errors.AsType[acme.Problem](err); ok {
		f.Detail = problemText(p)
		f.Limited = p.Status == http.StatusTooManyRequests || p.Type == acme.ProblemTypeRateLimited
		if f.Limited {
			f.retryAt = retryTime(f.Detail)
		}
		f.Unreachable = p.Status >= http.StatusInternalServerError
		return f
	}
	// If the CA no longer has the account, certmagic creates a new one but then
	// retries with the old one (v0.25.6, ACMEIssuer.doIssue).
	if strings.HasSuffix(err.Error(), "no certificate chains") {
		f.Unreachable = true
		f.Detail = "the CA no longer recognizes this cluster's account; a new account was created"
		return f
	}
	_, broken := errors.AsType[*url.Error](err)
	_, cut := errors.AsType[*net.OpError](err)
	if broken || cut {
		f.Unreachable = true
		f.Detail = "the CA cannot be reached: " + rootText(err)
	}
	return f
}

// retryAfter matches the time in a rate limit's message. The ACME client does not expose Retry-After.
var retryAfter = regexp.MustCompile(`(?i)retry after (\d{4}-\d\d-\d\d)[ T](\d\d:\d\d:\d\d)(?: UTC|Z)`)

// retryTime returns the time from which the CA accepts the order again, or zero if the message has no valid time.
func retryTime(detail string) time.Time {
	m := retryAfter.FindStringSubmatch(detail)
	if m == nil {
		return time.Time{}
	}
	at, err := time.Parse(time.DateTime, m[1]+" "+m[2])
	if err != nil {
		return time.Time{}
	}
	// The message omits the fraction of the second.
	return at.Add(time.Second)
}

func problemText(p acme.Problem) string {
	var text strings.Builder
	text.WriteString(strings.TrimPrefix(p.Type, "urn:ietf:params:acme:error:") + ": " + p.Detail)
	for _, s := range p.Subproblems {
		text.WriteString("; " + s.Detail)
	}
	return text.String()
}

// rootText returns the text of a connection error without certmagic's wrapping.
func rootText(err error) string {
	if u, ok := errors.AsType[*url.Error](err); ok {
		return u.Error()
	}
	return err.Error()
}
