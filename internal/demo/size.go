package demo

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"time"
)

// Size is the demo's load, and the CPU limit at which that load scales the backend.
type Size struct {
	// CPUs is the limit of one instance, in cores.
	CPUs float64
	// Low and High are in requests per second. They use 10% and 90% of two instances.
	Low, High float64
}

const (
	// The bounds of an instance's limit, in hundredths of a core. Below the lower
	// bound, an instance takes too long to start.
	leastLimit, mostLimit = 5, 25
	// headroom is the ratio of the host's capacity to the high load. The rest is for
	// starting containers, and for other work that grows after the measurement.
	headroom = 3
)

// SizeFor returns the size for a host that serves capacity requests per second. The load
// and the limit shrink together, so utilization is the same at every size.
func SizeFor(capacity float64) Size {
	// The requests per second that fill two instances, per hundredth of a core.
	const full = float64(2*time.Second/backendWork) / 100
	limit := min(max(math.Floor(capacity/headroom/(0.9*full)), leastLimit), mostLimit)
	return Size{CPUs: limit / 100, Low: math.Round(0.1 * full * limit), High: math.Round(0.9 * full * limit)}
}

// Capacity keeps the server at url busy for d, and returns its successful responses per
// second. The backend must have no CPU limit.
func Capacity(ctx context.Context, url, host string, d time.Duration) (float64, error) {
	// Four cores are more than the largest size needs.
	clients := 2 * min(runtime.NumCPU(), 4)
	l, err := NewLoad(LoadOptions{URL: url, Host: host, Concurrency: clients, Fresh: 0.5, Duration: d})
	if err != nil {
		return 0, fmt.Errorf("measure the host's capacity: %w", err)
	}
	r := l.Run(ctx)
	return float64(r.OK) / r.At.Sub(r.Start).Seconds(), ctx.Err()
}
