package autoscale

import (
	"math"
	"time"
)

// staleAfter returns how long a sample stays valid. A network or daemon pause
// takes seconds regardless of the sampling interval. With a long interval, one
// sample may be late and one may be lost.
func staleAfter(every time.Duration) time.Duration { return max(5*time.Second, lateFrames*every) }

// lateFrames is the number of sampling intervals that may pass without a
// sample.
const lateFrames = 3

// Gather builds a service's frame at the given time from the newest sample of
// each ready member. samples is keyed by instance ID. A member whose sample is
// absent, stale or invalid (negative or NaN) counts as missing. The kernel
// accounts for CPU time in slices, so a single reading can exceed the limit; it
// is clamped to the limit. The order of members does not matter. Request
// metrics are not in the samples; the caller adds them to Frame.Use.
func Gather(at time.Time, p Policy, members []Member, samples map[string]Sample) Frame {
	p = p.resolved()
	f := Frame{At: at}
	var use PerMetric[fixed]
	var throttled, cores, checks fixed
	for _, m := range members {
		warm := m.ReadySince.Add(p.WarmUp)
		if at.Before(warm) {
			f.Warming++
			continue
		}
		s, ok := samples[m.ID]
		if !ok || at.Sub(s.At) > staleAfter(p.SampleEvery) || !s.sane() {
			f.Missing++
			continue
		}
		if s.At.Before(warm) {
			// The newest sample still covers the instance's startup.
			f.Warming++
			continue
		}
		f.Counted++
		checks.add(min(s.CheckCPU, 1))
		s = s.withoutCheck()
		if p.Bands[Memory] != (Band{}) {
			f.Jobs += s.Jobs
			f.Sockets += s.Sockets
		}
		for m := range use {
			if Metric(m).OfInstance() {
				use[m].add(min(s.Use[m], 1))
			}
		}
		throttled.add(s.Throttled)
		cores.add(s.CPUCores)
		if s.Queued != nil {
			f.Queued += float64(*s.Queued)
		}
	}
	for m := range use {
		f.Use[m] = use[m].mean(f.Counted)
	}
	f.Throttled = throttled.mean(f.Counted)
	f.CheckCPU = checks.mean(f.Counted)
	if use[CPU] > 0 {
		f.CPUs = float64(cores) / float64(use[CPU])
	}
	return f
}

// withoutCheck returns s without the CPU usage and the throttling that its health check caused.
func (s Sample) withoutCheck() Sample {
	if s.CheckCPU == 0 || s.Use[CPU] == 0 {
		return s
	}
	own := max(0, s.Use[CPU]-s.CheckCPU)
	s.CPUCores *= own / s.Use[CPU]
	s.Use[CPU] = own
	if own < saturation {
		s.Throttled = 0
	}
	return s
}

// WithClients returns s with the request metrics of o.
func (s Sample) WithClients(o Sample) Sample {
	for m := range s.Use {
		if !Metric(m).OfInstance() {
			s.Use[m] = o.Use[m]
		}
	}
	s.Errors = o.Errors
	return s
}

// sane reports whether the sample's values are in a plausible range.
func (s Sample) sane() bool {
	for m, use := range s.Use {
		if Metric(m).OfInstance() && !measurement(use) {
			return false
		}
	}
	return measurement(s.Throttled) && measurement(s.CheckCPU)
}

func measurement(x float64) bool { return x >= 0 && x <= maxUtilisation }

// maxUtilisation is far above any real utilization.
const maxUtilisation = 1e4

// fixed is a sum in units of 1e-9. Unlike a sum of floats it does not depend on
// the order of its terms.
type fixed int64

const fixedUnit = 1e9

func (s *fixed) add(x float64) { *s += fixed(math.Round(x * fixedUnit)) }

func (s fixed) mean(n int) float64 {
	if n == 0 {
		return 0
	}
	return float64(s) / fixedUnit / float64(n)
}
