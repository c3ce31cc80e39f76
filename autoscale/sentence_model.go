package autoscale

import (
	"cmp"
	"fmt"
	"math"
	"strings"
	"time"
)

// describe records the observations that the sentence needs. It decides nothing.
func (c *evaluation) describe() {
	if !c.fresh {
		return
	}
	c.describeIgnored()
	b := &c.d.Basis
	b.Requests, b.Waiting = c.h.newest().Use[Requests], int(c.queues.waiting(len(c.queues.frames)-1))
	if c.d.Metric != ByModel || b.Handled > 0 {
		return
	}
	s := c.byCPU()
	if b.Serves > 0 {
		s = c.byRequests()
	}
	takes := cmp.Or(s.takes, assumedCost)
	b.Needed = staff(c.d.Arriving, takes)
	if peak, remains := s.demand.peak(&c.h); peak/s.per > (1+flat)*c.d.Arriving && staff(peak/s.per, takes) > b.Needed {
		b.PeakFor = max(time.Second, remains+max(0, c.Policy.In.span()-peakFor))
	}
}

// modelBecause explains a decision of the queueing model. It returns "" if the
// reason reads the same as for a threshold.
func (d Decision) modelBecause() string {
	switch d.Reason {
	case ReasonBottleneck:
		return "requests are waiting, but more instances did not serve more of them, so the limit is elsewhere, such as in a database or the hosts"
	case ReasonQueueing:
		return "requests are waiting, so it does not scale in"
	case ReasonLatencyUnmet:
		return d.missedObjective() + ", and more instances did not change that"
	}
	if d.Metric != ByModel {
		return ""
	}
	switch d.Reason {
	case ReasonAboveThreshold, ReasonBelowThreshold, ReasonSurplus, ReasonSaturated:
		return fmt.Sprintf("%s, which calls for %s%s", d.load(), d.breakdown(d.Wanted), d.cuts())
	case ReasonWithinBand:
		if missed := d.missedObjective(); missed != "" {
			return missed + ", and it already has headroom for that"
		}
		return d.load() + ", which calls for " + d.breakdown(d.To)
	}
	return ""
}

// load describes the requests, the CPU usage, and any waiting or missed objective.
func (d Decision) load() string {
	var parts []string
	if rate := d.Basis.Requests; rate > 0 {
		parts = append(parts, fmt.Sprintf("it gets %s requests/s", short(rate, 1)))
	}
	cpu := d.shown(CPU)
	if usage := share(rounded(cpu.Out, 2)); d.Basis.Serves > 0 {
		parts = append(parts, fmt.Sprintf("an instance can serve about %s requests/s", short(d.Basis.Serves, 1)))
	} else if d.Basis.Handled > 0 {
		parts = append(parts, fmt.Sprintf("an instance has so far served at most %s requests/s", short(d.Basis.Handled, 1)))
	} else if cpu.Cores > 0 {
		parts = append(parts, "cpu is at "+usage+" of the usage at which requests start to wait")
	} else {
		parts = append(parts, cpu.is(CPU, usage))
	}
	for _, part := range []string{d.waiting(""), d.missedObjective()} {
		if part != "" {
			parts = append(parts, part)
		}
	}
	return list(parts)
}

// waiting describes the queue after a separator, or returns "" if there is no queue.
func (d Decision) waiting(separator string) string {
	if d.Basis.Waiting < 2 {
		return ""
	}
	return fmt.Sprintf("%s%d requests are waiting", separator, d.Basis.Waiting)
}

// breakdown formats a count, with the purpose of the instances beyond the current load.
func (d Decision) breakdown(count int) string {
	b := d.Basis
	purpose := "as headroom"
	switch {
	case b.Needed == 0 || count <= b.Needed:
		return fmt.Sprint(count)
	case b.Waiting > 0:
		purpose = "to catch up"
	case b.PeakFor > 0:
		purpose = fmt.Sprintf("as headroom for a recent peak, for up to another %.0f min", math.Ceil(b.PeakFor.Minutes()))
	}
	return fmt.Sprintf("%d (%d for this load and %d %s)", count, b.Needed, count-b.Needed, purpose)
}

// demandForMore describes why a scale-out was due.
func (d Decision) demandForMore() string {
	if d.Wanted <= d.From {
		return "it needed more instances at this time on previous days"
	}
	return d.aboveThreshold() + ", which calls for " + d.breakdown(d.Wanted)
}

// String describes the bound as a clause of a sentence.
func (b ConnectionBound) String() string {
	if b.Database == "" {
		return "its database has no connections for more instances"
	}
	if b.Exhausted {
		return fmt.Sprintf("database %s has run out of connections, and has enough for only %d of its instances (each holds up to %d of the %d)",
			b.Database, b.Instances, b.PerInstance, b.Limit)
	}
	return fmt.Sprintf("database %s has connections for only %d of its instances "+
		"(each holds up to %d of the %d, and the rest are in use or reserved)", b.Database, b.Instances, b.PerInstance, b.Limit)
}

// missedObjective describes the first latency that is above its objective, or
// returns "" if there is none.
func (d Decision) missedObjective() string {
	for n, is := range d.Measures {
		if m := Metric(n); m.isLatency() && is.Band.Above > 0 && max(is.Out, is.In) > is.Band.Above {
			return fmt.Sprintf("%s latency of %s misses its objective of %s",
				strings.TrimPrefix(m.String(), "latency_"), m.Beside(max(is.Out, is.In), is.Band.Above), m.Amount(is.Band.Above))
		}
	}
	return ""
}
