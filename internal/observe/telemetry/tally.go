package telemetry

// tally sums the request rates of all hosts. Its slices are indexed by
// series.index.
type tally struct {
	stats []requestStats
	// seen is set for the instances that any report mentions.
	seen []bool
	// arrived is scratch space for arrivals. It is zero between calls.
	arrived []float64
}

func newTally(windows ...window) tally {
	n := 0
	for _, w := range windows {
		for _, s := range w {
			s.index = n
			n++
		}
	}
	return tally{stats: make([]requestStats, n), seen: make([]bool, n), arrived: make([]float64, n)}
}

// results returns the metrics of the series in w that any report mentions.
func (t tally) results(w window) map[string]requestStats {
	all := make(map[string]requestStats, len(w))
	for key, s := range w {
		if f := t.stats[s.index]; t.seen[s.index] {
			f.counts = s.sum()
			all[key] = f
		}
	}
	return all
}

// of returns the metrics of a row's instance.
func (t tally) of(r row) *requestStats {
	t.seen[r.of.index] = true
	return &t.stats[r.of.index]
}

// add adds one host's reports, of which there are at least two. The first
// covers the time before the window.
func (t tally) add(all []heard) {
	newest := &all[len(all)-1]
	span := newest.at.Sub(all[0].at).Seconds()
	for n := range all[1:] {
		for _, r := range all[1+n].traffic {
			t.of(r).errors += float64(r.errors) / span
			t.of(r).served += float64(r.served) / span
		}
	}
	t.arrivals(all, func(f *requestStats, n float64) { f.requests += n / span })
	last := recent(all)
	took := secondsBetween(&last[0], newest)
	t.arrivals(last, func(f *requestStats, n float64) {
		f.recent += n / took
		f.variance += n / (took * took)
	})
	for _, r := range newest.inFlight {
		t.of(r).inFlight += float64(r.requests)
	}
}

// secondsBetween returns the time between two reports of a host. A report that was delayed in transit arrives closer
// to the next one.
func secondsBetween(first, last *heard) float64 {
	return max(last.at.Sub(first.at), last.At.Sub(first.At)).Seconds()
}

// arrivals calls found for each instance with the number of requests that
// arrived between the first and last of a host's reports, if there were any.
// The access log contains only completed or abandoned requests: some of those
// arrived earlier, and other requests are still in flight.
func (t tally) arrivals(reports []heard, found func(f *requestStats, n float64)) {
	var lists [][]row
	for n := range reports[1:] {
		lists = append(lists, reports[1+n].traffic)
	}
	var before []row
	if first, last := &reports[0], &reports[len(reports)-1]; last.Traffic != nil && first.InFlight != nil && last.InFlight != nil {
		before = first.inFlight
		lists = append(lists, last.inFlight)
	}
	for _, rows := range lists {
		for _, r := range rows {
			t.arrived[r.of.index] += float64(r.requests)
		}
	}
	for _, r := range before {
		t.arrived[r.of.index] = max(0, t.arrived[r.of.index]-float64(r.requests))
	}
	for _, rows := range lists {
		for _, r := range rows {
			if n := t.arrived[r.of.index]; n > 0 {
				found(t.of(r), n)
				t.arrived[r.of.index] = 0
			}
		}
	}
}
