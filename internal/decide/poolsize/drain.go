package poolsize

import (
	"slices"
	"sort"
	"time"
)

const (
	// A quick drain starts between drainFrom and drainUntil before the end of a paid period. A later drain
	// would run into the next period.
	drainFrom, drainUntil = 5 * time.Minute, time.Minute
	// AssumedRemoval is the time from the start of an empty machine's drain until billing ends.
	AssumedRemoval = time.Minute
)

// observedAt returns the time from which the peaks show whether a machine is needed.
func (in *Input) observedAt(m Machine) time.Time {
	return later(in.History.since, m.PhaseAt).Add(PeakWindow(in.Spec))
}

// paidUntil returns the end of the first paid period that a machine's drain can still meet.
func (in *Input) paidUntil(m Machine) time.Time {
	at := later(in.Now, in.observedAt(m))
	period := in.Spec.Billing
	if period <= drainFrom {
		return at
	}
	left := period - at.Sub(m.Ordered)%period
	if left < max(drainUntil, m.MoveTime+AssumedRemoval) {
		left += period
	}
	return at.Add(left)
}

// drainAt returns the earliest time from now on at which a machine's drain may start, if it is quick and the only one.
func (in *Input) drainAt(m Machine) time.Time {
	return later(later(in.Now, in.observedAt(m)), in.paidUntil(m).Add(-drainFrom))
}

// startOfDrains returns the time at which the first machine of a queue may start to drain. Machines drain
// one at a time, so it is early enough for all surplus machines to be gone within their paid periods.
func (in *Input) startOfDrains(queue []Machine) time.Time {
	start := in.drainAt(queue[0])
	earliest := later(in.Now, in.observedAt(queue[0]))
	if !start.After(earliest) {
		return start
	}
	// moved is the time that the instances from earlier drains add to the drain of each remaining host.
	var busy, moved time.Duration
	for n, m := range queue[:in.surplus(queue)] {
		own := m.MoveTime + moved
		busy = busy + own + AssumedRemoval
		moved = moved + own/time.Duration(max(1, in.Hosts-n-1))
		if latest := in.paidUntil(m).Add(-busy - drainUntil); latest.Before(start) {
			start = latest
		}
	}
	return later(earliest, start)
}

// surplus returns the number of machines at the head of a queue that the highest peak fits without. The first is known to be surplus.
func (in *Input) surplus(queue []Machine) int {
	var names []string
	for _, m := range queue {
		if len(names) == 0 || (m.Occupant == "" && len(names) < len(in.Serving)-in.Spec.Min) {
			names = append(names, m.Name)
		}
	}
	return 1 + sort.Search(len(names)-1, func(n int) bool {
		reason, _ := in.shortWithout(slices.Clip(names[:n+2]), in.History.highest())
		return reason != None
	})
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
