package telemetry

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// slotWidth is the time within which reports are summed into one slot. Hosts
// report simultaneously, so a slot normally holds one report from each.
const slotWidth = 400 * time.Millisecond

// seriesLife is how long a series is retained after it was last requested.
const seriesLife = time.Minute

// window maps instance ID or service name to recent traffic. A report is summed with
// the other hosts' reports once, so that the cost of reading does not depend on the
// number of hosts. The zero value is empty.
type window map[string]*series

// series is the recent traffic of one instance or service.
type series struct {
	// slots is sorted by time.
	slots []slot
	used  time.Time
	// index is the position of the instance in the current tally.
	index int
}

// slot is the sum of the reports that arrived within slotWidth after at.
type slot struct {
	at     time.Time
	counts accesslog.Counts
}

// of returns an instance's series, which is created if necessary.
func (w *window) of(id string, now time.Time) *series {
	s := (*w)[id]
	if s == nil {
		if *w == nil {
			*w = window{}
		}
		// The ID may be part of a much larger message.
		s = &series{}
		(*w)[strings.Clone(id)] = s
	}
	s.used = now
	return s
}

// expire drops the slots that started before oldest, and unused series.
func (w window) expire(oldest time.Time) {
	unused := oldest.Add(-seriesLife)
	for id, s := range w {
		s.slots = slices.DeleteFunc(s.slots, func(old slot) bool { return old.at.Before(oldest) })
		if s.used.Before(unused) {
			delete(w, id)
		}
	}
}

func (s *series) add(at time.Time, counts accesslog.Counts) {
	if n := len(s.slots); n == 0 || !at.Before(s.slots[n-1].at.Add(slotWidth)) {
		s.slots = append(s.slots, slot{at: at})
	}
	s.slots[len(s.slots)-1].counts.Absorb(counts)
}

// sum returns the total of all slots. The caller owns it.
func (s *series) sum() (total accesslog.Counts) {
	for n := range s.slots {
		total.Absorb(s.slots[n].counts)
	}
	return total
}
