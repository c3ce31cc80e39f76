//go:build hosts

package hosts_test

import (
	"sync"
	"time"
)

// harmfulStall is how long this machine must stall to explain a failed request. The hosts lose their leader earlier.
const harmfulStall = 5 * time.Second

// watchStalls measures how late a timer of this process fires, which depends on the machine and not on the
// cluster. The returned function stops it, and returns the longest delay.
func watchStalls() (stop func() time.Duration) {
	var longest time.Duration
	var watching sync.WaitGroup
	done := make(chan struct{})
	watching.Go(func() {
		const every = 100 * time.Millisecond
		for start := time.Now(); ; start = time.Now() {
			select {
			case <-done:
				return
			case <-time.After(every):
				longest = max(longest, time.Since(start)-every)
			}
		}
	})
	return sync.OnceValue(func() time.Duration {
		close(done)
		watching.Wait()
		return longest
	})
}
