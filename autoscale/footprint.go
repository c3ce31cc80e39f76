package autoscale

import (
	"math"
	"time"
)

const (
	// sameMemory is the fraction by which memory usage may deviate from a
	// footprint.
	sameMemory = 0.05
	// footprintGrowth is the factor by which the service must have scaled out
	// without a change in memory usage, unless it reaches its maximum. footprintFor is
	// how long that must last, because clients take a while to reach new instances.
	footprintGrowth = 1.5
	footprintFor    = 30 * time.Second
)

// Footprint detects from a service's frames whether memory per instance is
// independent of the instance count. The zero value has seen no frames.
//
// Memory that depends on load falls after each scale-out, if only briefly. A
// fixed footprint does not. The footprint is reset as soon as memory usage
// changes.
//
// Footprint stores the state from before a scale-out, because new instances may
// warm up for longer than frames are retained.
type Footprint struct {
	// Use is the fraction of its memory limit that each instance uses, or 0 if
	// the frames show no fixed footprint above the threshold.
	Use float64

	// before is the usage per instance at the lowest count, fewest. grown is
	// when enough additional instances first showed the same usage.
	before float64
	fewest int
	grown  time.Time
}

// After returns the footprint updated with the next frame.
func (f Footprint) After(p Policy, next Frame) Footprint {
	line := p.Bands[Memory].Above
	use := next.Use[Memory]
	same := func(as float64) bool { return math.Abs(use-as) <= sameMemory*as }
	switch {
	case line == 0:
		return Footprint{}
	case next.Counted == 0 || (f.Use > 0 && same(f.Use)):
		return f
	case use <= line:
		return Footprint{}
	case !same(f.before) || next.ready() <= f.fewest:
		return Footprint{before: use, fewest: next.ready()}
	case float64(next.Counted) < footprintGrowth*float64(f.fewest) && next.Counted != p.Max:
		f.grown = time.Time{}
	case f.grown.IsZero():
		f.grown = next.At
	case next.At.Sub(f.grown) >= min(footprintFor, p.Span()/2):
		return Footprint{Use: use}
	}
	return f
}
