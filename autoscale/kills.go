package autoscale

import (
	"fmt"
	"slices"
	"time"
)

// killFor is how long a kill calls for another instance.
const killFor = time.Minute

// Kills counts the recent kills for running out of memory in a service's ready instances.
type Kills struct {
	Count int       `json:"count"`
	Last  time.Time `json:"last"`
}

// After returns the count with another kill. lastOut is the time of the last scale-out.
func (k Kills) After(at, lastOut time.Time) Kills {
	return Kills{Count: k.pending(at, lastOut) + 1, Last: at}
}

// pending returns the number of recent kills that no scale-out has followed.
func (k Kills) pending(now, lastOut time.Time) int {
	if !k.Last.After(lastOut) || now.Sub(k.Last).Abs() > killFor {
		return 0
	}
	return k.Count
}

// scalesOnMemory reports whether a lack of memory may add instances.
func (c *evaluation) scalesOnMemory() bool {
	return !c.MemoryNotShared && !c.OfHost[Memory] && (c.modeled || c.bands[Memory] != Band{})
}

// killedByLoad returns the number of instances that the load has saturated with memory. In an
// idle service or during a rollout, a kill more likely shows a defect.
func (c *evaluation) killedByLoad() int {
	killed := min(c.Kills.pending(c.Now, c.LastOut), c.Desired)
	if killed == 0 || !c.fresh || c.Rolling || !c.scalesOnMemory() {
		return 0
	}
	var total activity
	frames := c.h.last(killFor)
	for i := range frames {
		for n, x := range frames[i].activity() {
			total[n] += x
		}
	}
	if slices.Max(total[:]) <= float64(len(frames)) {
		return 0
	}
	return killed
}

// scaleOutForKills counts each killed instance twice, like an instance with a saturated CPU. It
// needs no samples, because an instance can die before its first.
func (c *evaluation) scaleOutForKills(killed int) {
	wanted := c.Desired + killed
	votes := []vote{{
		wanted: wanted, stood: wanted, saturated: true,
		metric: Memory.String(), formula: fmt.Sprintf("%d + %d = %d", c.Desired, killed, wanted),
	}}
	if c.Ready > 0 && c.d.Counted > 0 && c.out.frames >= 2 {
		votes = append(votes, c.votesOut()...)
	}
	c.d.Basis.Killed = killed
	c.scaleOut(votes)
}

// recentlyKilled reports whether there was a kill in the scale-in period, whose samples then miss the peak.
func (c *evaluation) recentlyKilled() bool {
	return c.Kills.Count > 0 && c.scalesOnMemory() && c.Now.Sub(c.Kills.Last).Abs() < c.Policy.In.span()
}
