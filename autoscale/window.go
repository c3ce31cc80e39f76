package autoscale

import (
	"math"
	"sort"
	"time"
)

// epsilon absorbs rounding errors, so that the mean of several values of 0.7 is
// not above a threshold of 0.7.
const epsilon = 1e-9

// direction is scaling out or scaling in. They assume different usage for
// unmeasured instances.
type direction int

const (
	out direction = iota
	in
)

// members returns the number of instances that f covers. A frame with none is
// unusable.
func (dir direction) members(f *Frame) int {
	switch {
	case dir == out:
		return f.Counted
	case f.Counted+f.Missing == 0:
		return 0
	default:
		return f.Counted + f.Missing + f.Warming
	}
}

// ready returns the number of all instances in f, which share the requests.
func (f *Frame) ready() int { return f.Counted + f.Missing + f.Warming }

// load returns the load on the members of f, in instances, requests, or seconds
// times instances. full is the usage assumed for an unmeasured instance.
func (dir direction) load(f *Frame, m Metric, full float64) float64 {
	use := f.Use[m]
	if !m.OfInstance() {
		if m.isLatency() {
			use *= float64(f.ready())
		}
		if dir == in && f.Blind {
			use = max(use, full*float64(f.ready()))
		}
		return use
	}
	if m == Memory {
		use = max(0, use-f.IdleMemory)
	}
	if dir == out {
		return float64(f.Counted) * use
	}
	if f.Counted == 0 {
		use = full
	}
	return float64(f.Counted+f.Warming)*use + float64(f.Missing)*max(full, use)
}

// sums holds totals over several frames.
type sums struct {
	frames int
	// members counts the measured instances, and ready all serving instances.
	members, ready int
	load           [metrics]float64
}

// add adds the values of f for the metrics that are nonzero in full, and
// ignores the others.
func (s *sums) add(dir direction, f *Frame, full *Use) { s.count(dir, f, full, 1) }

func (s *sums) remove(dir direction, f *Frame, full *Use) {
	s.count(dir, f, full, -1)
	if s.frames == 0 {
		*s = sums{}
	}
}

func (s *sums) count(dir direction, f *Frame, full *Use, sign int) {
	n := dir.members(f)
	if n == 0 {
		return
	}
	s.frames += sign
	s.members += sign * n
	s.ready += sign * f.ready()
	for m, all := range full {
		if all > 0 {
			s.load[m] += float64(sign) * dir.load(f, Metric(m), all)
		}
	}
}

// meanLoad returns the mean load of m. Like meanMembers, it requires at least
// one frame.
func (s *sums) meanLoad(m Metric) float64 {
	return s.load[m] / float64(s.frames)
}

// meanMembers returns the mean number of instances that share the load of m.
func (s *sums) meanMembers(m Metric) float64 {
	return float64(s.of(m)) / float64(s.frames)
}

func (s *sums) of(m Metric) int {
	if m.OfInstance() {
		return s.members
	}
	return s.ready
}

// utilisation returns the mean utilization of m, or 0 if there are no frames.
func (s *sums) utilisation(m Metric) float64 {
	if s.of(m) == 0 {
		return 0
	}
	return s.load[m] / float64(s.of(m))
}

// history holds the frames up to now, oldest first.
type history struct {
	frames []Frame
	every  time.Duration
	// full is the usage of a fully loaded instance for each metric, or 0 if the
	// policy does not use the metric.
	full Use
}

// historyUntil returns the history without the frames after now.
func historyUntil(now time.Time, frames []Frame, p Policy) history {
	h := history{frames: frames[:firstAfter(frames, now)], every: p.SampleEvery}
	for m, band := range p.Bands {
		switch {
		case band == Band{}:
		case Metric(m).OfInstance():
			h.full[m] = 1
		default:
			h.full[m] = band.Above
		}
	}
	return h
}

// firstAfter returns the index of the first frame after t.
func firstAfter(frames []Frame, t time.Time) int {
	return sort.Search(len(frames), func(i int) bool { return frames[i].At.After(t) })
}

func (h history) newest() *Frame { return &h.frames[len(h.frames)-1] }

// cut returns the time after which a frame belongs to the window ending at end.
// The midpoint of the frame's interval must be in the window.
func (h history) cut(end time.Time, window time.Duration) time.Time {
	return end.Add(h.every/2 - window)
}

// last returns the frames of the window that ends at the newest frame.
func (h history) last(window time.Duration) []Frame {
	return h.frames[firstAfter(h.frames, h.cut(h.newest().At, window)):]
}

// sum returns the totals of the window that ends at the newest frame.
func (h history) sum(dir direction, window time.Duration) sums {
	var s sums
	frames := h.last(window)
	for i := range frames {
		s.add(dir, &frames[i], &h.full)
	}
	return s
}

// measured returns the mean of m in the frames of a window that are not blind, or
// fallback if there are none. Decisions assume a value for blind frames, which must not
// be shown as a measurement.
func (h history) measured(m Metric, window time.Duration, fallback float64) float64 {
	load := 0.0
	ready := 0
	frames := h.last(window)
	for i := range frames {
		if f := &frames[i]; !f.Blind {
			load, ready = load+out.load(f, m, 0), ready+f.ready()
		}
	}
	if ready == 0 {
		return fallback
	}
	return load / float64(ready)
}

// covers reports whether there is enough data for span: the history reaches
// back to its start, allowing for late frames, and four in five frames are
// usable.
func (h history) covers(dir direction, span time.Duration) bool {
	frames := h.last(span)
	if begin := h.newest().At.Add(-span); frames[0].At.After(begin.Add(lateFrames * h.every)) {
		return false
	}
	usable := 0
	for i := range frames {
		if dir.members(&frames[i]) > 0 {
			usable++
		}
	}
	return float64(usable) >= 0.8*float64(span)/float64(h.every)
}

// extremes holds the lowest and highest mean load of a set of windows.
type extremes struct{ low, high [metrics]float64 }

// sweep slides a window over the last period and returns the extremes of its
// mean load. It visits each frame twice.
func (h history) sweep(dir direction, window, period time.Duration) extremes {
	var e extremes
	for m := range metrics {
		e.low[m] = math.Inf(1)
	}
	frames := h.last(window + period)
	firstEnd := h.newest().At.Add(-period)
	var s sums
	begin := 0
	for i := range frames {
		s.add(dir, &frames[i], &h.full)
		cut := h.cut(frames[i].At, window)
		for ; begin < i && !frames[begin].At.After(cut); begin++ {
			s.remove(dir, &frames[begin], &h.full)
		}
		if s.frames == 0 || frames[i].At.Before(firstEnd) {
			continue
		}
		for m := range metrics {
			load := s.meanLoad(m)
			e.low[m] = min(e.low[m], load)
			e.high[m] = max(e.high[m], load)
		}
	}
	return e
}

// instances returns the smallest count that carries load at the given
// utilization.
func instances(load, utilisation float64) int {
	const most = 1 << 30
	n := math.Ceil(load/utilisation - epsilon)
	if !(n > 0) {
		return 0
	}
	return int(min(n, most))
}
