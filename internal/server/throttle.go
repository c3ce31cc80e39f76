package server

import (
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	// After maxFailures failed authentications within failureWindow, each further
	// attempt from the same source waits for failureDelay. A correct credential still
	// works, so a client cannot lock out others that share its address.
	maxFailures   = 10
	failureWindow = time.Minute
	failureDelay  = time.Second
	// maxSources limits the sources that are counted separately. The rest share a count.
	maxSources = 256
)

// throttle counts failed authentications by source. The zero value is ready to use.
type throttle struct {
	mu      sync.Mutex
	sources map[netip.Prefix]failureCount
}

type failureCount struct {
	count int
	since time.Time
}

// current reports whether the count's window includes now.
func (f failureCount) current(now time.Time) bool { return now.Sub(f.since).Abs() < failureWindow }

// source returns the key for a remote address: the IPv4 address or the IPv6 /64, which a
// single client usually controls. The caller must hold t.mu.
func (t *throttle) source(remote string, now time.Time) netip.Prefix {
	at, err := netip.ParseAddrPort(remote)
	if err != nil {
		return netip.Prefix{}
	}
	addr := at.Addr().Unmap().WithZone("")
	key := netip.PrefixFrom(addr, min(addr.BitLen(), 64)).Masked()
	if _, known := t.sources[key]; !known && len(t.sources) >= maxSources {
		maps.DeleteFunc(t.sources, func(_ netip.Prefix, f failureCount) bool { return !f.current(now) })
		if len(t.sources) >= maxSources {
			return netip.Prefix{}
		}
	}
	return key
}

// limited reports whether a source has reached the limit.
func (t *throttle) limited(remote string, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	f := t.sources[t.source(remote, now)]
	return f.current(now) && f.count >= maxFailures
}

// add counts a failure and returns the source's count in the current window.
func (t *throttle) add(remote string, now time.Time) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.sources == nil {
		t.sources = map[netip.Prefix]failureCount{}
	}
	key := t.source(remote, now)
	f := t.sources[key]
	if !f.current(now) {
		f = failureCount{since: now}
	}
	f.count++
	t.sources[key] = f
	return f.count
}

// failed counts a failed authentication, and logs it unless its source is over the limit.
func (s *server) failed(r *http.Request) {
	from := addressOf(r.RemoteAddr)
	switch count := s.failures.add(r.RemoteAddr, s.Now()); {
	case count <= maxFailures:
		s.Log.WarnContext(r.Context(), "authentication failed", "from", from, "route", r.Pattern)
	case count == maxFailures+1:
		s.Log.WarnContext(r.Context(), "authentication failed too often; further attempts in this minute are delayed and not logged", "from", from)
	}
}

func errTooManyFailures() error {
	return &api.Error{Status: http.StatusTooManyRequests, Message: "the token is invalid, and authentication from this address has failed too often", Hint: "check the token"}
}
