package poolsize

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// SustainFor is how long a demand must last to count, which is three samples.
	SustainFor = 1800 * time.Millisecond
	// observeEvery limits the demands that are retained if rounds follow each other quickly.
	observeEvery = 200 * time.Millisecond
	// observationGap is the longest time between rounds that counts as continuous observation.
	observationGap = time.Minute
	// peakIntervals is the number of intervals for which a peak is retained. Services that peak in
	// different intervals can share capacity.
	peakIntervals = 20
	// AnyPoolHost is the key of all pool hosts in Demand.Fixed.
	AnyPoolHost = ""
)

// ServiceDemand is the instance count that a service needs, and the CPU of all those instances.
type ServiceDemand struct {
	Count int
	Cores float64
	// Reason is Scheduled, Foreseen, Bottleneck or None.
	Reason Reason
}

// PerInstance returns the cores of one instance.
func (s ServiceDemand) PerInstance() float64 { return s.Cores / float64(max(1, s.Count)) }

// Demand is the need for capacity at one time. Its maps are never modified once it is complete.
type Demand struct {
	At       time.Time
	Services map[string]ServiceDemand
	// Fixed maps host name to the cores whose work cannot move to another host.
	Fixed map[string]float64
}

func (d Demand) clone() Demand { return Demand{d.At, maps.Clone(d.Services), maps.Clone(d.Fixed)} }

// cores returns the total CPU demand with the given number of machines.
func (d Demand) cores(machines int) (total float64) {
	for _, name := range slices.Sorted(maps.Keys(d.Services)) {
		total += d.Services[name].Cores
	}
	for _, host := range slices.Sorted(maps.Keys(d.Fixed)) {
		if host != AnyPoolHost {
			total += d.Fixed[host]
		}
	}
	return total + float64(machines)*d.Fixed[AnyPoolHost]
}

// withoutMachines returns the demand after the given number of hosts have taken over the work of some
// machines' global services.
func (d Demand) withoutMachines(machines, hosts int) Demand {
	share := float64(machines) * d.Fixed[AnyPoolHost] / float64(max(1, hosts))
	d.Fixed = maps.Clone(d.Fixed)
	for host := range d.Fixed {
		d.Fixed[host] += share
	}
	return d
}

// peak is the highest demand of each service in the interval that starts at Demand.At.
type peak struct {
	Demand
	// total caches cores(0).
	total float64
}

// History holds the recent demands. It is immutable, and the zero value is empty.
type History struct {
	// since is the time from which the demand is known without gaps.
	since time.Time
	// recent covers SustainFor, and peaks covers the period before a removal. Both are sorted by time.
	recent []Demand
	peaks  []peak
	// refuted is the last removal that failed for lack of room.
	refuted refutation
}

// Last returns the newest demand, or the zero value.
func (h History) Last() Demand {
	if len(h.recent) == 0 {
		return Demand{}
	}
	return h.recent[len(h.recent)-1]
}

// Observe returns the history with another demand, and the part of that demand that has lasted for
// SustainFor. window is the period for which peaks are retained.
func (h History) Observe(d Demand, window time.Duration) (History, Demand) {
	if h.Interrupted(d.At) {
		h = History{since: d.At, recent: []Demand{{At: d.At.Add(-SustainFor)}}}
	}
	if d.At.Sub(h.Last().At) >= observeEvery {
		h.recent = append(slices.Clip(h.recent), d)
	} else {
		// The round with new samples often follows a timer's round within milliseconds.
		h.recent = slices.Clone(h.recent)
		h.recent[len(h.recent)-1].Services = d.Services
	}
	for len(h.recent) > 1 && d.At.Sub(h.recent[1].At) >= SustainFor {
		h.recent = h.recent[1:]
	}
	// Adding follows the minimum and removing follows the mean, so noise widens the gap between them.
	sustained := d.clone()
	mean := d.clone()
	for name, least := range d.Services {
		sum := 0.
		for _, earlier := range h.recent {
			s := earlier.Services[name]
			least.Count, least.Cores, sum = min(least.Count, s.Count), min(least.Cores, s.Cores), sum+s.Cores
		}
		sustained.Services[name] = least
		mean.Services[name] = ServiceDemand{Count: d.Services[name].Count, Cores: sum / float64(len(h.recent))}
	}
	return h.withPeak(mean, window), sustained
}

// withPeak adds a demand, which it takes ownership of, to the peaks.
func (h History) withPeak(d Demand, window time.Duration) History {
	interval := window / peakIntervals
	for len(h.peaks) > 0 && d.At.Sub(h.peaks[0].At) >= window+interval {
		// A longer window would have to be observed first.
		h.since, h.peaks = later(h.since, h.peaks[0].At), h.peaks[1:]
	}
	if last := len(h.peaks) - 1; last >= 0 && d.At.Sub(h.peaks[last].At) < interval {
		for name, s := range h.peaks[last].Services {
			now := d.Services[name]
			d.Services[name] = ServiceDemand{Count: max(s.Count, now.Count), Cores: max(s.Cores, now.Cores)}
		}
		for host, cores := range h.peaks[last].Fixed {
			d.Fixed[host] = max(d.Fixed[host], cores)
		}
		d.At = h.peaks[last].At
		h.peaks = h.peaks[:last]
	}
	h.peaks = append(slices.Clip(h.peaks), peak{d, d.cores(0)})
	return h
}

// Interrupted reports whether a demand at the given time would start a new history.
func (h History) Interrupted(at time.Time) bool {
	gap := at.Sub(h.Last().At)
	return gap < 0 || gap > observationGap
}

// Incomplete returns the history with the note that the demand was not fully known at the given time.
func (h History) Incomplete(at time.Time) History {
	h.since = at
	return h
}

func (h History) highest() peak {
	return slices.MaxFunc(h.peaks, func(a, b peak) int { return cmp.Compare(a.total, b.total) })
}
