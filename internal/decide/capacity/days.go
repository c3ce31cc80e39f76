package capacity

import (
	"math"
	"slices"
	"time"
)

const day = 24 * time.Hour

// foreseenDays is the minimum number of earlier days needed for a forecast.
const foreseenDays = 2

// Floor returns the number of instances needed for the coming period if it
// resembles the same time on earlier days: the median of those days' peak
// needs. The load must end at the current time. Floor returns 0 if fewer than
// two earlier days are recorded.
func (l Load) Floor(ahead time.Duration) int {
	if load, known := l.usual(0, max(1, int(ahead/l.Step))); known {
		return count(load)
	}
	return 0
}

// Expected returns the median CPU load of earlier days for each of the next steps, up to a day ahead. The
// load must end at the current time. A step that fewer than two days have data for is 0.
func (l Load) Expected(steps int) []float64 {
	loads := make([]float64, min(steps, int(day/l.Step)))
	for n := range loads {
		loads[n], _ = l.usual(n, 1)
	}
	return loads
}

// usual returns the median of the earlier days' peaks in n steps, starting skip steps from now.
func (l Load) usual(skip, n int) (load float64, known bool) {
	perDay := int(day / l.Step)
	var needs []float64
	for begin := len(l.Moments) + skip - perDay; begin >= 0; begin -= perDay {
		most := math.NaN()
		for _, m := range l.Moments[begin:min(begin+n, len(l.Moments))] {
			if !math.IsNaN(m.CPU) && !(most >= m.CPU) {
				most = m.CPU
			}
		}
		if !math.IsNaN(most) {
			needs = append(needs, most)
		}
	}
	if len(needs) < foreseenDays {
		return 0, false
	}
	slices.Sort(needs)
	return needs[(len(needs)-1)/2], true
}

const (
	// growthDays is the minimum number of days needed to detect growth, and
	// clearGrowth is the fraction by which the daily peaks must have risen in
	// that time.
	growthDays  = 5
	clearGrowth = .1
	// fullHosts is the CPU usage at which hosts have no headroom for peaks.
	fullHosts = .9
	// forecastHorizon limits how far ahead growth is extrapolated.
	forecastHorizon = 60 * day
)

// FullIn returns the time until the hosts run out of CPU at the current growth
// rate, or 0 if that is not foreseeable. The use slice holds the fraction of
// all cores in use at each step, ending at the current time.
func FullIn(step time.Duration, use []float64) time.Duration {
	perDay := int(day / step)
	var peaks []float64
	for end := len(use); end >= perDay; end -= perDay {
		peak := math.NaN()
		for _, x := range use[end-perDay : end] {
			if !math.IsNaN(x) && !(peak >= x) {
				peak = x
			}
		}
		if math.IsNaN(peak) {
			break
		}
		peaks = append(peaks, peak)
	}
	if len(peaks) < growthDays {
		return 0
	}
	slices.Reverse(peaks)
	// The median of all pairwise slopes is robust against an outlier day.
	var rises []float64
	for n := range peaks {
		for later := n + 1; later < len(peaks); later++ {
			rises = append(rises, (peaks[later]-peaks[n])/float64(later-n))
		}
	}
	slices.Sort(rises)
	slices.Sort(peaks)
	rise := rises[len(rises)/2]
	usual := peaks[len(peaks)/2]
	if rise*float64(len(peaks)-1) < clearGrowth*usual {
		return 0
	}
	now := usual + rise*float64(len(peaks)-1)/2
	left := time.Duration((fullHosts - now) / rise * float64(day))
	if left > forecastHorizon {
		return 0
	}
	return max(left, time.Hour)
}
