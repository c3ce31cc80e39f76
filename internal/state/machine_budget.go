package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// The budget limits the bill under any fault. A provider charges for a full period however early a
// machine is deleted, so a deleted machine counts toward max until its paid period ends. A few spare
// requests may exceed the budget, so that a single loss does not cost the capacity for a full period.
const (
	// A pool has as many spare requests as its max, and at least minSpares.
	minSpares = 2
	// A spare request is available again after spareRest billing periods. If it exceeds the budget only in the
	// last quarter of a period, as when the load returns after a removal, that overlap counts instead of the period.
	spareRest = 24
)

// BudgetAt returns the earliest time from now on at which the budget allows a pool with the given number
// of machines, which is below its max, to request another.
func (p PoolStatus) BudgetAt(pool HostPool, machines int, now time.Time) time.Time {
	at := p.slotAt(pool, machines, now)
	spares := laterThan(p.Spares, now)
	if missing := len(spares) - max(minSpares, pool.Max); missing < 0 {
		return now
	} else if spares[missing].Before(at) {
		return spares[missing]
	}
	return at
}

// slotAt is BudgetAt without the spare requests.
func (p PoolStatus) slotAt(pool HostPool, machines int, now time.Time) time.Time {
	paid := laterThan(p.Paid, now)
	if excess := min(machines-pool.Max, -1) + len(paid); excess >= 0 {
		return paid[excess]
	}
	return now
}

// laterThan returns a sorted copy of the times after now, or nil.
func laterThan(times []time.Time, now time.Time) (later []time.Time) {
	for _, at := range times {
		if at.After(now) {
			later = append(later, at)
		}
	}
	slices.SortFunc(later, time.Time.Compare)
	return later
}

// spendSpare uses up a spare request if a new machine exceeds the budget, and reports whether it does.
func (ch *change) spendSpare() bool {
	p := &ch.Pool
	pool := *ch.Spec.HostPool
	excess := min(p.slotAt(pool, ch.Machines.Len(), ch.now).Sub(ch.now), pool.Billing)
	if !ch.Supports(stateformat.Billing) || excess <= 0 {
		return false
	}
	if excess > pool.Billing/4 {
		excess = pool.Billing
	}
	p.Spares = append(laterThan(p.Spares, ch.now), ch.now.Add(spareRest*excess))
	return true
}

// settleBudget records the paid period of a machine that is gone, or returns its spare request if it cost nothing.
func (ch *change) settleBudget(m Machine, billed time.Duration) {
	p := &ch.Pool
	switch {
	case !ch.Supports(stateformat.Billing), m.Rehearsal:
	case billed > 0:
		p.Paid = laterThan(append(slices.Clip(p.Paid), m.Ordered.Add(billed)), ch.now)
	case m.Spare && len(p.Spares) > 0:
		p.Spares = laterThan(p.Spares[:len(p.Spares)-1], ch.now)
	}
}
