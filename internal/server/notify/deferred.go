package notify

import (
	"context"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// deferFor is how long an email is retried for a recipient that the server refuses for now,
	// as with greylisting.
	deferFor = 4 * time.Hour
	// maxDeferred limits the number of such emails for one receiver.
	maxDeferred = 50
)

// deferral is an email that some recipients have yet to accept. It is retried alongside later
// messages, so that one full mailbox does not hold up the alerts of the other recipients.
type deferral struct {
	message     message
	to          []string
	since, next time.Time
}

// postpone schedules the next attempt for a deferral, or gives up. cause is the last error.
func (s *Sender) postpone(ctx context.Context, name string, d deferral, cause error) {
	s.update(name, func(st *standing) {
		waited := time.Since(d.since)
		if waited < deferFor && len(st.deferred) < maxDeferred {
			d.next = time.Now().Add(max(firstRetry, waited/2))
			st.deferred = append(st.deferred, d)
			return
		}
		st.fail(cause)
		st.rejected = true
		st.tries = 0
		st.retry = time.Time{}
		s.Log.ErrorContext(ctx, "an email was deferred too often and is not retried", "receiver", name, "err", cause)
	})
}

// takeDeferred removes and returns the first deferral that is due.
func (st *standing) takeDeferred(now time.Time) (deferral, bool) {
	at := slices.IndexFunc(st.deferred, func(d deferral) bool { return !now.Before(d.next) })
	if at < 0 {
		return deferral{}, false
	}
	d := st.deferred[at]
	st.deferred = slices.Delete(st.deferred, at, at+1)
	return d, true
}

// resend sends a deferred email to its remaining recipients, unless they were removed from the receiver.
func (s *Sender) resend(ctx context.Context, name string, r state.Receiver, d deferral) {
	defer s.update(name, func(st *standing) { st.busy = false })
	r.To = slices.DeleteFunc(slices.Clone(d.to), func(to string) bool { return !slices.Contains(r.To, to) })
	if len(r.To) == 0 {
		return
	}
	err := s.transmit(ctx, r, d.message)
	if err == nil {
		return
	}
	f := failureOf(err)
	if f.final {
		d.to = f.deferred
	}
	if len(d.to) > 0 {
		s.postpone(ctx, name, d, err)
	}
	if f.refused || len(d.to) == 0 {
		s.Log.ErrorContext(ctx, "a deferred email was rejected and is not retried", "receiver", name, "err", err)
	}
}
