package ctxtime

import "time"

// This file aligns periodic work, so that an idle daemon wakes up once for
// all of it. Waking up takes more CPU time than most of that work does.
//
// It is never used for timeouts or backoff, which must last their full
// duration.

// UntilTick returns how long to wait from now for work that repeats at an interval. The wait ends
// on a whole second of the wall clock, or on a multiple of an interval that divides a second.
// It is positive, at most the interval, and less than a second shorter. An interval that fits
// neither is returned unchanged, because aligning it would change its rate.
func UntilTick(now time.Time, every time.Duration) time.Duration {
	grid := min(every, time.Second)
	if every <= 0 || every%grid != 0 || time.Second%grid != 0 {
		return every
	}
	return every - time.Duration(now.Nanosecond())%grid
}

// NextTick is [time.After] for the wait that [Until] returns.
func NextTick(every time.Duration) <-chan time.Time { return time.After(UntilTick(time.Now(), every)) }
