package autoscale

import (
	"maps"
	"slices"
	"time"
)

// Merge combines the frames that each host recorded for its instances into
// frames for the entire service, oldest first. every is the recording interval
// and must be positive. In each interval the newest frame of each part is used.
// If a part has none, its previous frame is used until it is stale. Counts are
// summed and means are weighted by them, so the result is independent of the
// order of parts and equals Gather over all instances. Request metrics are
// summed, except for latencies, where the highest is used.
func Merge(every time.Duration, parts ...[]Frame) []Frame {
	newest := make([]map[int64]Frame, len(parts))
	intervals := map[int64]bool{}
	for n, part := range parts {
		newest[n] = map[int64]Frame{}
		for _, f := range part {
			k := f.At.UnixNano() / int64(every)
			intervals[k] = true
			if was, ok := newest[n][k]; !ok || !f.At.Before(was.At) {
				newest[n][k] = f
			}
		}
	}
	merged := make([]Frame, 0, len(intervals))
	for _, k := range slices.Sorted(maps.Keys(intervals)) {
		var whole Frame
		var use PerMetric[fixed]
		var throttled, cores, checks fixed
		for _, part := range newest {
			f, ok := lastOf(part, k, int64(staleAfter(every)/every))
			if !ok {
				continue
			}
			if _, here := part[k]; here && f.At.After(whole.At) {
				whole.At = f.At
			}
			whole.addCounts(&f)
			checks.add(f.CheckCPU * float64(f.Counted))
			for m := range use {
				switch metricTable[m].origin {
				case ofInstance:
					use[m].add(f.Use[m] * float64(f.Counted))
				case ofClients, ofApplication:
					use[m].add(f.Use[m])
				case ofAnswers:
					whole.Use[m] = max(whole.Use[m], f.Use[m])
				}
			}
			whole.Blind = whole.Blind || f.Blind
			throttled.add(f.Throttled * float64(f.Counted))
			cores.add(f.Use[CPU] * f.CPUs * float64(f.Counted))
		}
		if use[CPU] > 0 {
			whole.CPUs = float64(cores) / float64(use[CPU])
		}
		for m := range use {
			switch metricTable[m].origin {
			case ofInstance:
				whole.Use[m] = use[m].mean(whole.Counted)
			case ofClients, ofApplication:
				whole.Use[m] = use[m].mean(1)
			}
		}
		whole.Throttled = throttled.mean(whole.Counted)
		whole.CheckCPU = checks.mean(whole.Counted)
		merged = append(merged, whole)
	}
	return merged
}

func (f *Frame) addCounts(part *Frame) {
	f.Counted += part.Counted
	f.Missing += part.Missing
	f.Warming += part.Warming
	f.Queued += part.Queued
	f.Served += part.Served
	f.ServedEach += part.ServedEach
	f.Jobs += part.Jobs
	f.Sockets += part.Sockets
}

// lastOf returns the frame of part in interval k, or else the latest earlier
// frame that is not stale.
func lastOf(part map[int64]Frame, k, intervals int64) (Frame, bool) {
	for back := range intervals {
		if f, ok := part[k-back]; ok {
			return f, true
		}
	}
	return Frame{}, false
}
