package capacity

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// parked are the imagined instances that are paused, or started for that; the oldest first.
type parked []pause

// pause is from which second on an instance can serve at once, and until which it is kept,
// unless it is needed as a spare.
type pause struct{ from, until int }

// keep removes what has expired or has no room below the maximum, and starts the missing spares,
// which takes some seconds.
func (p *parked) keep(rule autoscale.Parking, now, takes, room int) {
	room = max(0, room)
	for len(*p) > room || len(*p) > rule.Spares && (*p)[0].until <= now {
		*p = (*p)[1:]
	}
	for len(*p) < min(rule.Spares, room) {
		*p = append(*p, pause{from: now + takes})
	}
}

// add parks an instance that leaves, where the rule has that.
func (p *parked) add(rule autoscale.Parking, now int) {
	if rule.For > 0 {
		*p = append(*p, pause{now, now + int(rule.For/time.Second)})
	}
}

// take removes the newest instance that can serve at once; false where there is none.
func (p *parked) take(now int) bool {
	for n, one := range slices.Backward(*p) {
		if one.from <= now {
			*p = slices.Delete(*p, n, n+1)
			return true
		}
	}
	return false
}

// paused counts those that can serve at once.
func (p *parked) paused(now int) (n int) {
	for _, one := range *p {
		if one.from <= now {
			n++
		}
	}
	return n
}
