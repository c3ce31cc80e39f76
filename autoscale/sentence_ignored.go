package autoscale

import "fmt"

// describeIgnored records the usage that did not count as load, in whole percent.
func (c *evaluation) describeIgnored() {
	b := &c.d.Basis
	if c.Policy.Bands[Memory] != (Band{}) {
		b.IdleMemory = rounded(c.h.newest().IdleMemory, 2)
	}
	if c.Policy.Bands[CPU] != (Band{}) {
		b.OwnCPU = rounded(c.h.newest().OwnCPU, 2)
		frames := c.h.last(c.Policy.In.Window)
		for i := range frames {
			b.CheckCPU = max(b.CheckCPU, frames[i].CheckCPU)
		}
		b.CheckCPU = rounded(b.CheckCPU, 2)
	}
}

// shownMeasure is a Measure with the usage that it omits, because that is no load.
type shownMeasure struct {
	Measure
	ignored float64
}

func (d Decision) shown(m Metric) shownMeasure {
	ignored := PerMetric[float64]{CPU: d.Basis.OwnCPU, Memory: d.Basis.IdleMemory}
	return shownMeasure{d.Measures[m], ignored[m]}
}

func (m shownMeasure) measured() string { return share(rounded(min(1, m.Out+m.ignored), 2)) }

// is describes the measured usage, and the formatted part of it that counts.
func (m shownMeasure) is(of Metric, counted string) string {
	if m.ignored == 0 {
		return m.Measure.is(of, counted)
	}
	return fmt.Sprintf("%s, and its load accounts for %s", m.Measure.is(of, m.measured()), counted)
}

// brief is like is, for a list of metrics.
func (m shownMeasure) brief(counted string) string {
	if m.ignored == 0 {
		return counted
	}
	return fmt.Sprintf("%s (%s for its load)", m.measured(), counted)
}

func (d Decision) unexplainedCPU() string {
	cpu := d.shown(CPU)
	text := cpu.Measure.is(CPU, cpu.measured()) + " without more requests than usual"
	if cpu.Out+cpu.ignored < cpu.Band.Above {
		return text
	}
	return text + ", above its threshold of " + share(cpu.Band.Above)
}

// ignored returns a clause about the usage that did not count as load, or "" if there was none.
func (d Decision) ignored() string {
	var parts []string
	if d.Basis.IdleMemory > 0 && d.Reason != ReasonMemoryNotShared {
		parts = append(parts, "memory that instances hold regardless of load")
	}
	if d.Basis.OwnCPU > 0 && d.Metric != byTest {
		parts = append(parts, "cpu that requests do not explain")
	}
	if d.Basis.CheckCPU > 0 {
		parts = append(parts, "up to "+share(d.Basis.CheckCPU)+" cpu for health checks")
	}
	if len(parts) == 0 {
		return ""
	}
	return "; this ignores " + list(parts)
}

// kills describes the kills that decided, or returns "" if none did.
func (d Decision) kills() string {
	switch {
	case d.Basis.Killed == 0 || d.Metric != Memory.String():
		return ""
	case d.Basis.Killed == 1:
		return "an instance ran out of memory under load"
	}
	return fmt.Sprintf("instances ran out of memory %d times under load", d.Basis.Killed)
}
