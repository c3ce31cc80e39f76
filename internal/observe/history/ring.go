package history

import (
	"math"
	"time"
)

// Seconds is the number of seconds of usage that a Ring holds.
const Seconds = 3600

// Point is an instance's mean usage during one second.
type Point struct {
	// At is the start of the second.
	At time.Time
	// CPU and Memory are fractions of the instance's limits, as in
	// autoscale.Sample. They are stored with float32 precision.
	CPU    float64
	Memory float64
}

// Ring holds the last hour of an instance's usage, one slot per second. The
// zero value is empty and ready to use. A Ring always takes 28 KiB and is not
// safe for concurrent use.
type Ring struct {
	// first and last are the Unix times of the oldest and newest slots. count
	// is the number of samples in the newest slot, or 0 if the ring is empty.
	first, last int64
	count       int
	// Second s is stored in slot s mod Seconds. NaN in cpu marks a slot without
	// samples.
	cpu, memory [Seconds]float32
}

func slot(second int64) int64 { return ((second % Seconds) + Seconds) % Seconds }

// Add records one sample. Samples in the same second are averaged. A time
// before the newest sample's second means that the clock was set back, so the
// data from that second on is dropped.
func (r *Ring) Add(at time.Time, cpu, memory float64) {
	now := at.Unix()
	switch {
	case r.count == 0 || now-r.last >= Seconds || now < r.first:
		r.first = now
		r.last = now
		r.count = 0
	case now < r.last:
		r.last = now
		r.count = 0
	case now > r.last:
		for s := r.last + 1; s < now; s++ {
			r.cpu[slot(s)] = float32(math.NaN())
		}
		r.first = max(r.first, now-Seconds+1)
		r.last = now
		r.count = 0
	}
	r.count++
	i := slot(now)
	if r.count == 1 {
		r.cpu[i] = float32(cpu)
		r.memory[i] = float32(memory)
		return
	}
	n := float32(r.count)
	r.cpu[i] += (float32(cpu) - r.cpu[i]) / n
	r.memory[i] += (float32(memory) - r.memory[i]) / n
}

// Points returns the points in the inclusive time range, oldest first, omitting
// seconds without a sample. The caller owns the slice.
func (r *Ring) Points(from, to time.Time) []Point {
	if r.count == 0 {
		return nil
	}
	first := max(from.Unix(), r.first)
	last := min(to.Unix(), r.last)
	if first > last {
		return nil
	}
	points := make([]Point, 0, last-first+1)
	for s := first; s <= last; s++ {
		i := slot(s)
		if cpu := float64(r.cpu[i]); !math.IsNaN(cpu) {
			points = append(points, Point{At: time.Unix(s, 0).UTC(), CPU: cpu, Memory: float64(r.memory[i])})
		}
	}
	return points
}

// Last returns the second of the newest sample, or the zero time if the ring is
// empty.
func (r *Ring) Last() time.Time {
	if r.count == 0 {
		return time.Time{}
	}
	return time.Unix(r.last, 0).UTC()
}
