package plan

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/supervisor/state"
)

const (
	// A drain starts between drainFrom and drainUntil before the end of a paid period. A later drain
	// would run into the next period.
	drainFrom, drainUntil = 5 * time.Minute, time.Minute
	// assumedBoot applies until a machine has joined.
	assumedBoot = 90 * time.Second
)

// poolInput is the complete input of a PoolDecision.
type poolInput struct {
	now    time.Time
	pool   state.HostPool
	status state.PoolStatus
	// rooms holds the hosts that accept instances, including the booting machines. template is a new machine.
	rooms    Rooms
	template *Room
	// serving, booting and draining are the usable machines. total counts all machines.
	serving, booting, draining []poolMachine
	total                      int
	workloads                  []workload
	// waiting holds the jobs, canaries and replacements that have found no host.
	waiting []state.Service
	// jobs holds the scheduled jobs that have finished a run within the peak window.
	jobs    []state.Service
	demand  demand
	history PoolHistory
	// unmeasured is a host whose samples are missing, or "".
	unmeasured string
	deploying  bool
}

// poolMachine is a machine with the room that it has while it is not draining.
type poolMachine struct {
	state.Machine
	room *Room
	// occupant is a service that a drain would interrupt, or "".
	occupant string
}

// poolChange is a decision with the actions that carry it out.
type poolChange struct {
	PoolDecision
	request int
	resume  []string
}

func peakWindow(pool state.HostPool) time.Duration { return cmp.Or(pool.RemoveAfter, PoolPeakWindow) }

// decide returns the next change of the pool. It never both adds and removes.
func (in *poolInput) decide() poolChange {
	var c poolChange
	c.At, c.From, c.Booting = in.now, len(in.serving)+len(in.booting), len(in.booting)
	c.To, c.Demand = c.From, in.demand.cores(c.From)
	c.Peak = max(c.Demand, in.highest().cores(c.From))
	now := in.pack(in.rooms, in.demand, limitToAdd())
	for _, room := range now.sorted {
		c.Capacity += room.Host.CPUs
	}
	if c.From > in.pool.Max {
		c.Reason, c.Host, c.To = PoolAboveMax, slices.Concat(in.booting, in.removalOrder())[0].Name, c.From-1
		return c
	}
	if in.add(&c, now); c.Reason != "" {
		return c
	}
	in.remove(&c.PoolDecision)
	if !now.fits() && (c.Reason == PoolAtMin || c.Reason == PoolNeeded) {
		c.Reason, c.Service = PoolUnsuitable, cmp.Or(append(slices.Sorted(maps.Keys(now.unplaced)), now.hot)...)
		if in.demand.services[c.Service].reason == PoolBottleneck {
			c.Reason = PoolBottleneck
		}
	}
	return c
}

// add adds machines for as long as they help, starting with those that are draining. It leaves the reason
// empty if none is needed.
func (in *poolInput) add(c *poolChange, before packing) {
	rooms := maps.Clone(in.rooms)
	for !before.fits() || c.To < in.pool.Min {
		resumes := len(c.resume) < len(in.draining)
		next := in.template.named(in.template.Host.Name + strconv.Itoa(c.request))
		if resumes {
			next = in.draining[len(c.resume)].room
		}
		rooms[next.Host.Name] = next
		after := in.pack(rooms, in.demand, limitToAdd())
		reason, service := before.shortOf(after)
		if ahead := in.demand.services[service].reason; ahead == PoolScheduled || ahead == PoolForeseen {
			reason = ahead
		}
		// The first machine shows how large the next ones will be.
		learning := in.status.CPUs == 0 && c.Booting+c.request > 0
		if c.To >= in.pool.Min && (reason == "" || learning) {
			return
		}
		c.Service = cmp.Or(c.Service, service)
		switch {
		case c.To >= in.pool.Max, !resumes && in.total+c.request >= in.pool.Max:
			c.Reason = cmp.Or(c.Reason, PoolAtMax)
			return
		case resumes:
			c.Host, c.resume = next.Host.Name, append(c.resume, next.Host.Name)
		case in.now.Before(in.status.Retry):
			c.Reason, c.Until = cmp.Or(c.Reason, PoolBackoff), in.status.Retry
			return
		case in.status.Failures > 0 && c.Booting+c.request > 0:
			// Machines that never join are billed too, so try one at a time.
			c.Reason = cmp.Or(c.Reason, PoolBooting)
			return
		default:
			c.request++
		}
		c.Reason, c.To, before = cmp.Or(c.Reason, reason, PoolBelowMin), c.To+1, after
	}
}

// remove chooses a machine to drain, or the reason to drain none.
func (in *poolInput) remove(d *PoolDecision) {
	switch {
	case len(in.booting) > 0:
		d.Reason = PoolBooting
	case len(in.draining) > 0:
		d.Reason, d.Host = PoolDraining, in.draining[0].Name
	case d.From <= in.pool.Min:
		d.Reason = PoolAtMin
	case in.unmeasured != "":
		d.Reason, d.Host = PoolMetricsMissing, in.unmeasured
	case in.deploying:
		d.Reason = PoolDeploying
	default:
		m, needs := in.expendable()
		if needs != "" {
			d.Reason, d.Service = PoolNeeded, needs
			return
		}
		observed := in.observedAt(m)
		switch d.Host = m.Name; {
		case in.now.Before(observed):
			d.Reason, d.Until = PoolObserving, observed
		case m.occupant != "":
			d.Reason, d.Service = PoolOccupied, m.occupant
		case in.now.Before(in.drainAt(m)):
			d.Reason, d.Until = PoolPaid, in.drainAt(m)
		default:
			d.Reason, d.To = PoolSurplus, d.From-1
		}
	}
}

// expendable returns the first machine that the peaks fit without, or else a service that needs them all.
func (in *poolInput) expendable() (m poolMachine, service string) {
	var needed []state.Host
	for _, m := range in.removalOrder() {
		h := m.room.Host
		if slices.ContainsFunc(needed, func(o state.Host) bool { return o.CPUs <= h.CPUs && maps.Equal(o.Labels, h.Labels) }) {
			continue
		}
		var reason PoolReason
		switch reason, service = in.shortWithout(m); reason {
		case "":
			return m, ""
		case PoolCPU:
			needed = append(needed, h)
		}
	}
	return poolMachine{}, service
}

// shortWithout returns the shortage that the peaks would have without a machine, if any.
func (in *poolInput) shortWithout(m poolMachine) (reason PoolReason, service string) {
	others := maps.Clone(in.rooms)
	delete(others, m.Name)
	peaks := []peak{in.highest(), in.history.peaks[len(in.history.peaks)-1]}
	if m.occupant == "" && !in.now.Before(in.drainAt(m)) {
		// Checking all peaks pays only if the result can start a drain.
		peaks = append(peaks, in.history.peaks...)
	}
	for _, p := range peaks {
		if without := in.pack(others, p.withoutMachine(len(others)), limitToRemove()); !without.fits() {
			if reason, service = without.shortOf(in.pack(in.rooms, p.demand, limitToRemove())); reason != "" {
				return reason, service
			}
		}
	}
	if len(in.jobs) == 0 {
		return "", ""
	}
	with, without := in.pack(in.rooms, in.demand, limitToRemove()), in.pack(others, in.demand, limitToRemove())
	for _, job := range in.jobs {
		if with.hasRoom(job) && !without.hasRoom(job) {
			return PoolNoRoom, job.Name
		}
	}
	return "", ""
}

func (in *poolInput) highest() peak {
	return slices.MaxFunc(in.history.peaks, func(a, b peak) int { return cmp.Compare(a.total, b.total) })
}

// removalOrder returns the serving machines, starting with those that can go soonest and most easily.
func (in *poolInput) removalOrder() []poolMachine {
	instances := map[string]int{}
	for _, m := range in.serving {
		for _, n := range m.room.Instances {
			instances[m.Name] += n
		}
	}
	return slices.SortedFunc(slices.Values(in.serving), func(a, b poolMachine) int {
		return cmp.Or(
			cmpBool(a.occupant == "", b.occupant == ""),
			in.drainAt(a).Compare(in.drainAt(b)),
			cmp.Compare(instances[a.Name], instances[b.Name]),
			cmp.Compare(a.Name, b.Name),
		)
	})
}

// observedAt returns the time from which the peaks show whether a machine is needed.
func (in *poolInput) observedAt(m poolMachine) time.Time {
	return later(in.history.since, m.PhaseAt).Add(peakWindow(in.pool))
}

// drainAt returns the earliest time from now on at which a machine's drain may start.
func (in *poolInput) drainAt(m poolMachine) time.Time {
	at := later(in.now, in.observedAt(m))
	period := in.pool.Billing
	if period <= drainFrom {
		return at
	}
	left := period - at.Sub(m.Ordered)%period
	if left < drainUntil {
		left += period
	}
	return at.Add(max(0, left-drainFrom))
}
