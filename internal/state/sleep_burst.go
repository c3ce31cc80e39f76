package state

import (
	"fmt"
	"math"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// InFlightLimit returns x-autoscale.in_flight.per_instance, or 0 if that is not set.
func (s Service) InFlightLimit() int {
	if s.Autoscale == nil {
		return 0
	}
	return int(math.Ceil(s.Autoscale.Bands[autoscale.InFlight].Above))
}

// ScalesForHeld reports whether a WakeService with this number of held requests would raise a
// service's desired count.
func (c Cluster) ScalesForHeld(service string, held int) bool {
	return c.countForHeld(service, held) > 0
}

// countForHeld returns the higher count that held requests call for, or 0. The autoscaler cannot see
// these requests, because they have not reached an instance.
func (c *Cluster) countForHeld(service string, held int) int {
	s, _ := c.Service(service)
	scale, _ := c.Scales.Get(service)
	limit := s.InFlightLimit()
	if limit == 0 || scale.Hold != nil || !c.HoldsRequests(service) || !c.Supports(stateformat.Maintenance) {
		return 0
	}
	count := min((held+limit-1)/limit, s.Autoscale.Max)
	// Any entry of the schedule may be active. The autoscaler can add the rest.
	for _, entry := range s.Autoscale.Schedule {
		if entry.Max > 0 {
			count = min(count, entry.Max)
		}
	}
	if count <= scale.Desired {
		return 0
	}
	return count
}

// scaleForHeld raises the desired count of a waking service to what its held requests call for.
func (ch *change) scaleForHeld(service string, held int) {
	count := ch.countForHeld(service, held)
	if count == 0 {
		return
	}
	scale, _ := ch.Scales.Get(service)
	ch.event(Event{Kind: EventScaledOut, Service: service, Was: scale.Desired, Count: count, Reason: fmt.Sprintf("%d requests wait for it to wake", held)})
	scale.Desired = count
	scale.Decision = autoscale.Decision{}
	scale.LastOut = ch.now
	ch.Scales = ch.Scales.Put(service, scale)
}
