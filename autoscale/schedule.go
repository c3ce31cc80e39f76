package autoscale

import (
	"cmp"
	"time"
)

// Scheduled holds bounds that apply from the time of a cron expression until
// another entry takes over. They narrow the policy's bounds.
type Scheduled struct {
	// At is the cron expression and Timezone the name of its time zone, or ""
	// for UTC. This package does not interpret them; the caller of Decide
	// selects the active entry.
	At       string `json:"at"`
	Timezone string `json:"timezone,omitzero"`
	// Min and Max default to the policy's bounds if 0.
	Min int `json:"min,omitzero"`
	Max int `json:"max,omitzero"`
}

// within returns the effective bounds under p, normalized and no wider than the
// bounds of p.
func (s Scheduled) within(p Policy) (least, most int) {
	least = max(1, p.Min)
	most = max(least, p.Max)
	least = min(most, max(least, s.Min))
	return least, max(least, min(most, cmp.Or(s.Max, most)))
}

// ForeseenFrom is the minimum time to serve at which it helps to start
// instances before they are needed.
const ForeseenFrom = time.Minute

// foresee raises the count to what was needed at the same time on earlier days.
// It never lowers the count and does not scale out on full hosts.
func (c *evaluation) foresee() {
	floor := min(c.Foreseen, c.max)
	lacksCapacity := c.HostsFull && floor > c.Desired
	if c.TimeToServe < ForeseenFrom || floor <= c.d.To || lacksCapacity {
		return
	}
	c.d.limit(ReasonForeseen, floor)
	c.d.Reason = ReasonForeseen
	c.d.Until = time.Time{}
}

// scheduled validates the bounds of a schedule entry.
func (v *validation) scheduled(key string, s Scheduled, p Policy) {
	if s.Min == 0 && s.Max == 0 {
		v.add(key, "must set min or max")
	}
	if s.Min != 0 && (s.Min < p.Min || s.Min > p.Max) {
		v.add(key+".min", "%d must be between x-autoscale's min %d and max %d", s.Min, p.Min, p.Max)
	}
	if s.Max != 0 && (s.Max < max(p.Min, s.Min) || s.Max > p.Max) {
		v.add(key+".max", "%d must be between x-autoscale's min %d and max %d", s.Max, max(p.Min, s.Min), p.Max)
	}
}
