package traffic

import (
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// clientTimeout is how long a client must have waited for its abandoned request to count as timed out.
// Browsers cancel requests sooner than that when a user types or navigates.
const clientTimeout = time.Second

// FailureRate returns the failed requests of a service per second, given its rates of requests and of 5xx
// responses and the counts of the same period.
//
// A hung service logs no 5xx responses if its clients give up before nginx does. Long polling also ends
// in abandoned requests, so they count only if most requests fail, at least one per second.
func FailureRate(requests, errors float64, counts accesslog.Counts) float64 {
	var timeouts uint64
	for bucket, n := range counts.Abandoned {
		if accesslog.Bound(bucket) >= clientTimeout {
			timeouts += n
		}
	}
	failures := errors + requests*float64(timeouts)/float64(max(1, counts.Sent()))
	if failures > requests/2 && failures >= 1 {
		return failures
	}
	return errors
}
