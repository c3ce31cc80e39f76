package capacity

import (
	"fmt"
	"math"
	"slices"
)

// Percentile holds one recorded response time percentile for each step of a
// Load, in seconds. Unknown values are NaN.
type Percentile struct {
	// Rank is the fraction of the responses that were faster, such as 0.95.
	Rank    float64
	Seconds []float64
}

// MeasuredLate returns a lower bound for the fraction of requests that took
// LateAfter longer than usual. If a step's 95th percentile did, then at least 5%
// of the step's requests did.
func (l Load) MeasuredLate() float64 {
	shares := make([]float64, len(l.Moments))
	for _, p := range l.Percentiles {
		known := slices.DeleteFunc(slices.Clone(p.Seconds), math.IsNaN)
		if len(known) == 0 {
			continue
		}
		slices.Sort(known)
		usual := known[len(known)/10]
		for n, took := range p.Seconds[:min(len(p.Seconds), len(shares))] {
			if took > usual+LateAfter.Seconds() {
				shares[n] = max(shares[n], 1-p.Rank)
			}
		}
	}
	var late, all float64
	for n, m := range l.Moments {
		if m.Requests > 0 {
			late = late + shares[n]*m.Requests
			all = all + m.Requests
		}
	}
	if all == 0 {
		return 0
	}
	return late / all
}

// doubt returns why a simulation of the load does not describe the service, or
// "" if nothing measured contradicts it. active is the outcome of the policy
// that was active during the recording.
func (l Load) doubt(active Outcome) string {
	const noticeable, tolerance = .01, 3
	if measured := l.MeasuredLate(); measured > noticeable && measured > tolerance*active.Late {
		return fmt.Sprintf("at least %s of the recorded requests were late, but the service's CPU usage explains only %s; workers, a database or a busy host may have delayed them",
			percent(measured), percent(active.Late))
	}
	if l.FullAt > 0 {
		return fmt.Sprintf("requests queue when an instance uses %.2f cores, before it reaches its CPU limit, and the simulation covers only the CPU limit", l.FullAt)
	}
	return ""
}
