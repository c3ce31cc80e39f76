package plan

import "github.com/supervisord/supervisord/internal/state"

// remedy is a way to free memory for an instance that fits on no host.
type remedy struct {
	// try reports whether the instance now waits for the remedy. It may replace the reason in Pending.
	try func(*round, state.Service) bool
	// counts is set if try counts the instance as placed, so that the next one may follow.
	counts bool
}

// remedies returns the ways to free memory, least harmful first. Previews precede them all: their memory
// counts as free, and reclaim evicts them from the chosen host.
func remedies() []remedy {
	return []remedy{
		{try: (*round).evictReserves},
		{try: (*round).evictParked},
		{try: (*round).stopOutdated},
		{try: func(r *round, s state.Service) bool { return r.awaitsPool(s) && r.block(s) }},
		{try: func(r *round, s state.Service) bool { return !r.surgeCanWait(s) && r.displace(s) }, counts: true},
		{try: (*round).block},
	}
}

// freeMemory applies the first remedy that helps, and reports whether the next instance may follow.
func (r *round) freeMemory(s state.Service, noHost string) (next bool) {
	r.Pending[s.Name] = noHost
	for _, m := range remedies() {
		if m.try(r, r.withSidecars(s)) {
			return m.counts && !s.Global
		}
	}
	return false
}

// block leaves an instance to sizePool, and to reserveForMain, which keeps side projects out of its memory.
func (r *round) block(s state.Service) bool {
	r.blocked[s.Name] = s
	return true
}
