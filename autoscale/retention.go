package autoscale

import (
	"cmp"
	"time"
)

const (
	// activityOver is the period over which activity is averaged, so that a garbage collection is no load.
	activityOver = 10 * time.Second
	// loadMargin is the factor by which load may need more memory than the busiest period suggests.
	loadMargin = 1.5
	// Memory that grows by clearGrowth of the limit, or by slightGrowth above the scale-out threshold,
	// is attributed to the current load.
	clearGrowth, slightGrowth = 0.15, 0.02
	// releasedAfter is how long memory must stay unused to count as released, rather than as collected garbage.
	releasedAfter = 5 * time.Minute
)

// activity holds each sign of load on an instance, as a multiple of the most that an idle instance shows.
type activity [6]float64

func (f *Frame) activity() activity {
	const (
		idleCores, idleOfLimit = 0.02, 0.1
		// idleBusy is the mean number of requests or jobs in progress.
		idleBusy = 0.1
		// idleSockets allows for connection pools.
		idleSockets = 50
	)
	ready := float64(max(1, f.ready()))
	counted := float64(max(1, f.Counted))
	return activity{
		max(f.Use[CPU]*cmp.Or(f.CPUs, 1)/idleCores, f.Use[CPU]/idleOfLimit),
		f.Use[Requests] / ready / idleRate,
		f.Use[InFlight] / ready / idleBusy,
		f.Use[Own] / ready / idleBusy,
		float64(f.Jobs) / counted / idleBusy,
		float64(f.Sockets) / counted / idleSockets,
	}
}

// Retention estimates from a service's frames how much memory its instances hold regardless of
// load, such as garbage or a heap that grew in a peak. The zero value has seen no frames.
//
// An instance has handled its highest load within its memory limit. A tenth of that load therefore
// needs at most a tenth of the limit, and only that part would move to other instances.
type Retention struct {
	// mean is the moving average of the activity, and peak is its maximum.
	mean, peak activity
	previous   [2]activity
	// level is the memory usage that earlier load or idle time accounts for.
	level float64
	// high is the highest usage in the last age.
	high    float64
	age     time.Duration
	counted int
}

// Mark records the next frame and sets its IdleMemory. It does nothing without a memory threshold.
func (r *Retention) Mark(p Policy, f *Frame) {
	threshold := p.Bands[Memory].Above
	use := f.Use[Memory]
	if threshold == 0 || f.Counted == 0 {
		return
	}
	every := p.WithDefaults().SampleEvery
	load := r.observe(f.activity(), every)
	// If an instance leaves, the mean can rise although no instance has grown.
	if needed := r.needed(load); needed == 0 || needed >= use || f.Counted < r.counted {
		r.level = max(r.level, use)
	}
	if growth := use - r.level; growth > clearGrowth || (use > threshold && growth > slightGrowth) {
		// This load needs more memory than the load of the peak did.
		r.peak = r.mean
		r.level = use
	}
	r.counted = f.Counted
	r.high = max(r.high, use)
	if r.age += every; r.age >= releasedAfter {
		r.level = min(r.level, r.high)
		r.high = 0
		r.age = 0
	}
	f.IdleMemory = max(0, use-r.needed(load))
}

// observe records the activity of a frame and returns the current load. A rise counts in full
// once it has lasted for three frames.
func (r *Retention) observe(now activity, every time.Duration) (load activity) {
	weight := min(1, float64(every)/float64(activityOver))
	for n := range now {
		r.mean[n] += weight * (now[n] - r.mean[n])
		r.peak[n] = max(r.peak[n], r.mean[n])
		load[n] = max(r.mean[n], min(now[n], r.previous[0][n], r.previous[1][n]))
	}
	r.previous = [2]activity{now, r.previous[0]}
	return load
}

// needed returns the largest fraction of the memory limit that a load can need. It is 0 for idle instances.
func (r *Retention) needed(load activity) (most float64) {
	for n := range load {
		most = max(most, loadMargin*(load[n]-1)/max(1, r.peak[n]-1))
	}
	return most
}
