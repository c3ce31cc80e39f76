package poolsize

import "time"

// refutedFor is how long a canceled drain prevents the same attempt.
const refutedFor = 6 * time.Hour

// refutation is a demand that was predicted to fit on some number of hosts, but did not. If instances
// barely fit, the outcome depends on the order in which they move, which no prediction knows.
type refutation struct {
	hosts    int
	edition  uint64
	demand   Demand
	unplaced string
}

// HistoryAfter returns the history for the next round, which records a drain that d cancels for lack of room.
func (in *Input) HistoryAfter(d Decision) History {
	h := in.History
	if d.Reason == NoRoom && len(d.Resume) > 0 && !in.Waiting && !in.Deploying {
		h.refuted = refutation{in.Hosts, in.Edition, in.Demand, d.Service}
	}
	return h
}

// refutedBy returns the service that found no room when the pool last had one host less, or "" if
// the instances or their definitions have changed since.
func (in *Input) refutedBy() string {
	r := in.History.refuted
	if in.Hosts-1 > r.hosts || in.Edition != r.edition || in.Now.Sub(r.demand.At) >= refutedFor {
		return ""
	}
	for name, s := range r.demand.Services {
		if in.Demand.Services[name].Count < s.Count {
			return ""
		}
	}
	return r.unplaced
}
