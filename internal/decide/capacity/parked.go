package capacity

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// parked holds the simulated instances that are paused or are starting as
// spares, oldest first.
type parked []pause

// pause is a parked instance. It can resume immediately from second from, and
// expires at second until unless it is needed as a spare.
type pause struct{ from, until int }

// keep removes instances that have expired or exceed room, and starts missing
// spares, which are available after takes seconds.
func (p *parked) keep(rule autoscale.Parking, now, takes, room int) {
	room = max(0, room)
	for len(*p) > room || (len(*p) > rule.Spares && (*p)[0].until <= now) {
		*p = (*p)[1:]
	}
	for len(*p) < min(rule.Spares, room) {
		*p = append(*p, pause{from: now + takes})
	}
}

// add parks an instance on scale-in, if the rule allows it.
func (p *parked) add(rule autoscale.Parking, now int) {
	if rule.For > 0 {
		*p = append(*p, pause{now, now + int(rule.For/time.Second)})
	}
}

// take removes the newest instance that can resume immediately and reports
// whether there was one.
func (p *parked) take(now int) bool {
	for n, one := range slices.Backward(*p) {
		if one.from <= now {
			*p = slices.Delete(*p, n, n+1)
			return true
		}
	}
	return false
}

// paused counts the instances that can resume immediately.
func (p *parked) paused(now int) (n int) {
	for _, one := range *p {
		if one.from <= now {
			n++
		}
	}
	return n
}
