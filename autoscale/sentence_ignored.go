package autoscale

import "fmt"

// describeIgnored records the usage that did not count as load, in whole percent.
func (c *evaluation) describeIgnored() {
	b := &c.d.Basis
	if c.Policy.Bands[Memory] != (Band{}) {
		b.IdleMemory = rounded(c.h.newest().IdleMemory, 2)
	}
	if c.Policy.Bands[CPU] != (Band{}) {
		frames := c.h.last(c.Policy.In.Window)
		for i := range frames {
			b.CheckCPU = max(b.CheckCPU, frames[i].CheckCPU)
		}
		b.CheckCPU = rounded(b.CheckCPU, 2)
	}
}

// ignored returns a clause about the usage that did not count as load, or "" if there was none.
func (d Decision) ignored() string {
	var parts []string
	if d.Basis.IdleMemory > 0 && d.Reason != ReasonMemoryNotShared {
		parts = append(parts, share(d.Basis.IdleMemory)+" memory that instances hold regardless of load")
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
