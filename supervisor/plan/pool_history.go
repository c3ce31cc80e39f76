package plan

import (
	"maps"
	"slices"
	"time"
)

const (
	// sustainFor is how long a demand must last to count, which is three samples.
	sustainFor = 1800 * time.Millisecond
	// observeEvery limits the demands that are retained if rounds follow each other quickly.
	observeEvery = 200 * time.Millisecond
	// observationGap is the longest time between rounds that counts as continuous observation.
	observationGap = time.Minute
	// peakIntervals is the number of intervals for which a peak is retained. Services that peak in
	// different intervals can share capacity.
	peakIntervals = 20
	// anyPoolHost is the key of all pool hosts in demand.fixed.
	anyPoolHost = ""
)

// serviceDemand is the instance count that a service needs, and the CPU of all those instances.
type serviceDemand struct {
	count int
	cores float64
	// reason is PoolScheduled, PoolForeseen, PoolBottleneck or "".
	reason PoolReason
}

func (s serviceDemand) perInstance() float64 { return s.cores / float64(max(1, s.count)) }

// demand is the need for capacity at one time. Its maps are never modified once it is complete.
type demand struct {
	at       time.Time
	services map[string]serviceDemand
	// fixed maps host name to the cores whose work cannot move to another host.
	fixed map[string]float64
}

func (d demand) clone() demand { return demand{d.at, maps.Clone(d.services), maps.Clone(d.fixed)} }

// cores returns the total CPU demand with the given number of machines.
func (d demand) cores(machines int) (total float64) {
	for _, name := range slices.Sorted(maps.Keys(d.services)) {
		total += d.services[name].cores
	}
	for _, host := range slices.Sorted(maps.Keys(d.fixed)) {
		if host != anyPoolHost {
			total += d.fixed[host]
		}
	}
	return total + float64(machines)*d.fixed[anyPoolHost]
}

// withoutMachine returns the demand after the given number of hosts have taken over the work of one
// machine's global services.
func (d demand) withoutMachine(hosts int) demand {
	share := d.fixed[anyPoolHost] / float64(max(1, hosts))
	d.fixed = maps.Clone(d.fixed)
	for host := range d.fixed {
		d.fixed[host] += share
	}
	return d
}

// peak is the highest demand of each service in the interval that starts at demand.at.
type peak struct {
	demand
	// total caches cores(0).
	total float64
}

// PoolHistory carries the host pool's observations from one round to the next. It is immutable. A new
// leader starts with the zero value.
type PoolHistory struct {
	// since is the time from which the demand is known without gaps.
	since time.Time
	// recent covers sustainFor, and peaks covers the period before a removal. Both are sorted by time.
	recent []demand
	peaks  []peak
	// noEngine maps each host whose Docker is unreachable to the time at which that was first seen.
	noEngine map[string]time.Time
	// moves maps service name to its instance that is leaving a busy host.
	moves map[string]move
	// relieved is when an instance last started to leave a host because of its CPU.
	relieved time.Time
	claim    claim
}

// last returns the newest demand, or the zero value.
func (h PoolHistory) last() demand {
	if len(h.recent) == 0 {
		return demand{}
	}
	return h.recent[len(h.recent)-1]
}

// observe returns the history with another demand, and the part of that demand that has lasted for
// sustainFor. window is the period for which peaks are retained.
func (h PoolHistory) observe(d demand, window time.Duration) (PoolHistory, demand) {
	if gap := d.at.Sub(h.last().at); gap < 0 || gap > observationGap {
		h = PoolHistory{since: d.at, recent: []demand{{at: d.at.Add(-sustainFor)}}}
	}
	if d.at.Sub(h.last().at) >= observeEvery {
		h.recent = append(slices.Clip(h.recent), d)
	} else {
		// The round with new samples often follows a timer's round within milliseconds.
		h.recent = slices.Clone(h.recent)
		h.recent[len(h.recent)-1].services = d.services
	}
	for len(h.recent) > 1 && d.at.Sub(h.recent[1].at) >= sustainFor {
		h.recent = h.recent[1:]
	}
	// Adding follows the minimum and removing follows the mean, so noise widens the gap between them.
	sustained, mean := d.clone(), d.clone()
	for name, least := range d.services {
		sum := 0.
		for _, earlier := range h.recent {
			s := earlier.services[name]
			least.count, least.cores, sum = min(least.count, s.count), min(least.cores, s.cores), sum+s.cores
		}
		sustained.services[name] = least
		mean.services[name] = serviceDemand{count: d.services[name].count, cores: sum / float64(len(h.recent))}
	}
	return h.withPeak(mean, window), sustained
}

// withPeak adds a demand, which it takes ownership of, to the peaks.
func (h PoolHistory) withPeak(d demand, window time.Duration) PoolHistory {
	interval := window / peakIntervals
	for len(h.peaks) > 0 && d.at.Sub(h.peaks[0].at) >= window+interval {
		// A longer window would have to be observed first.
		h.since, h.peaks = later(h.since, h.peaks[0].at), h.peaks[1:]
	}
	if last := len(h.peaks) - 1; last >= 0 && d.at.Sub(h.peaks[last].at) < interval {
		for name, s := range h.peaks[last].services {
			now := d.services[name]
			d.services[name] = serviceDemand{count: max(s.count, now.count), cores: max(s.cores, now.cores)}
		}
		for host, cores := range h.peaks[last].fixed {
			d.fixed[host] = max(d.fixed[host], cores)
		}
		d.at, h.peaks = h.peaks[last].at, h.peaks[:last]
	}
	h.peaks = append(slices.Clip(h.peaks), peak{d, d.cores(0)})
	return h
}
