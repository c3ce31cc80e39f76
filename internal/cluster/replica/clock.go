package replica

import (
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// clock is this host's estimate of cluster time: the time in the Raft log plus
// the time elapsed locally since. The host's wall clock may be wrong or may
// jump, so it is followed only while the two are close, or before the cluster
// time is known.
type clock struct {
	// own reads the host's wall clock.
	own func() time.Time
	// began is when the daemon started. Elapsed time is measured from it on the
	// monotonic clock, which is unaffected by jumps.
	began time.Time

	mu sync.Mutex
	// at is the cluster time when the daemon started. settled is set once it is
	// known.
	at      time.Time
	settled bool
}

func newClock(own func() time.Time) *clock { return &clock{own: own, began: time.Now()} }

// now returns the cluster time, which goes backward only when it is corrected.
func (c *clock) now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	passed := time.Since(c.began)
	now := c.at.Add(passed)
	own := c.own().Round(0)
	switch ahead := own.Sub(now); {
	case ahead <= 0:
		return now
	case !c.settled:
		return own
	case ahead <= state.MaxSkew:
		c.at = own.Add(-passed)
		return own
	}
	return now
}

// ahead returns how far the host's wall clock is ahead of cluster time.
func (c *clock) ahead() time.Duration { return c.own().Sub(c.now()) }

// observe records the time of a Raft log entry. Entries arrive with some delay, so
// the least delayed gives the best estimate.
func (c *clock) observe(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if began := at.Add(-time.Since(c.began)); began.After(c.at) {
		c.at = began
	}
}

// set corrects the clock.
func (c *clock) set(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.at = at.Add(-time.Since(c.began))
}

// settle records that an entry from the current daemon run has been applied.
func (c *clock) settle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.settled = true
}
