package disks

import (
	"math"
	"slices"
	"time"
)

// This file predicts when this host's disk will be full, and finds out what fills it.

const day = 24 * time.Hour

// A sample is the used fraction of the disk at one time.
type sample struct {
	at   time.Time
	used float64
	// own is set while supervisord writes a copy of data, which stops at the reserve.
	own bool
}

// A trend is a growth that fills the disk soon. The zero value means that there is none.
type trend struct {
	fullIn time.Duration
	// over is the period in which the growth was seen.
	over time.Duration
}

// A window finds growth that has lasted for most of its steps, and fills the disk within its horizon.
type window struct {
	step    time.Duration
	steps   int
	horizon time.Duration
}

// sampleEvery is the interval between samples, and the step of the shortest window.
const sampleEvery = 30 * time.Second

// keptFor is how long samples are retained.
const keptFor = day + 2*time.Hour

func windows() []window {
	return []window{{sampleEvery, 10, 3 * time.Hour}, {10 * time.Minute, 12, day}, {time.Hour, 24, 4 * day}}
}

// steadyHorizon is how far ahead the daily peaks are extended, and urgent is the notice that an operator always gets.
const steadyHorizon, urgent = 7 * day, 3 * day

// tolerance is the fraction of the disk by which equal levels may differ.
const tolerance = 0.005

// daily describes 24 hours. Both fields are NaN if the usage is unknown.
type daily struct {
	// peak is the highest usage, and rise is the largest increase.
	peak, rise float64
}

// predict returns the most urgent trend. recent has the last day's samples, and days ends with the last 24 hours.
// Both are oldest first.
func predict(recent []sample, days []daily) (found trend) {
	consider := func(t trend) {
		if t.fullIn > 0 && (found.fullIn == 0 || t.fullIn < found.fullIn) {
			found = t
		}
	}
	if len(recent) == 0 {
		return found
	}
	var peaks, rises []float64
	for _, d := range days {
		peaks = append(peaks, d.peak)
		rises = append(rises, d.rise)
	}
	if !isRoutine(recent, rises) {
		for _, w := range windows() {
			consider(w.trend(recent))
		}
	}
	consider(steadyTrend(peaks))
	return found
}

// isRoutine reports whether the disk has risen by no more than it does daily or weekly, as in a sawtooth.
func isRoutine(recent []sample, rises []float64) bool {
	earlier := rises[max(0, len(rises)-8):max(0, len(rises)-1)]
	usual := median(earlier)
	if few := known(earlier); len(few) > 0 && len(few) < 4 {
		usual = slices.Max(few)
	}
	if len(earlier) == 7 {
		// The last week's rise is in one of two days, depending on the time of day.
		usual = slices.Max(append(known(earlier[:2]), usual))
	}
	// The history has averages, which flatten a short peak. The samples show this time yesterday as it was.
	last := recent[len(recent)-1]
	var yesterday []float64
	trough := last.used
	for _, s := range recent {
		age := last.at.Sub(s.at)
		if age > 2*day-keptFor {
			yesterday = append(yesterday, s.used)
		}
		if age <= day {
			trough = min(trough, s.used)
		}
	}
	// The teeth vary, and at the level of host_disk no growth is routine.
	const variation, alarming = 1.25, 0.9
	return last.used < alarming && last.used-trough <= max(usual, riseOf(yesterday))*variation+tolerance
}

// riseOf returns the largest increase from one value to a later one.
func riseOf(values []float64) (rise float64) {
	low := math.Inf(1)
	for _, v := range values {
		low = min(low, v)
		rise = max(rise, v-low)
	}
	return rise
}

func (w window) trend(recent []sample) trend {
	last := recent[len(recent)-1]
	growth := make([]float64, w.steps)
	end := len(recent) - 1
	for n := range growth {
		begin, _ := slices.BinarySearchFunc(recent, last.at.Add(-time.Duration(n+1)*w.step-sampleEvery/2),
			func(s sample, at time.Time) int { return s.at.Compare(at) })
		// A step without samples counts as one without growth.
		var sum float64
		for k := begin + 1; k <= end; k++ {
			if !recent[k].own && !recent[k-1].own {
				sum += recent[k].used - recent[k-1].used
			}
		}
		growth[n] = sum
		end = begin
	}
	if growth[0]+growth[1] < median(growth)/2 {
		return trend{} // it has ended, as a build or a pull does
	}
	return within(w.horizon, last.used, median(growth), w.step, time.Duration(w.steps)*w.step)
}

// steadyTrend extends the daily peaks.
func steadyTrend(peaks []float64) trend {
	var changes []float64
	for n := 1; n < len(peaks); n++ {
		changes = append(changes, peaks[n]-peaks[n-1])
	}
	changes = known(changes)
	if len(changes) < 2 || math.IsNaN(peaks[len(peaks)-1]) {
		return trend{}
	}
	// The median ignores an import and a cleanup. The mean finds growth that comes only on some days.
	sum := -slices.Max(changes)
	for _, change := range changes {
		sum += change
	}
	now := peaks[len(peaks)-1]
	t := within(steadyHorizon, now, max(median(changes[max(0, len(changes)-7):]), sum/float64(len(changes))), day, 7*day)
	if weekAgo := len(peaks) - 8; weekAgo >= 0 && now <= peaks[weekAgo]+tolerance && t.fullIn > urgent {
		return trend{} // a weekly sawtooth
	}
	return t
}

// within returns the trend of a growth per step if it fills the disk within the horizon.
func within(horizon time.Duration, used, growth float64, step, over time.Duration) trend {
	left := max(0, 1-used) / growth * float64(step)
	if growth <= 0 || left > float64(horizon) {
		return trend{}
	}
	return trend{fullIn: max(time.Minute, time.Duration(left)), over: over}
}

func known(values []float64) []float64 { return slices.DeleteFunc(slices.Clone(values), math.IsNaN) }

// median returns the lower median of the known values, or 0 if there are none.
func median(values []float64) float64 {
	if values = known(values); len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	return values[(len(values)-1)/2]
}

// byDay describes each perDay values, counted from the end.
func byDay(values []float64, perDay int) (days []daily) {
	for some := range slices.Chunk(values[len(values)%perDay:], perDay) {
		d := daily{math.NaN(), math.NaN()}
		if some = known(some); len(some) > 0 {
			d = daily{slices.Max(some), riseOf(some)}
		}
		days = append(days, d)
	}
	return days
}
