package raftstore

import (
	"cmp"
	"slices"
	"time"
)

// candidate holds the properties of a server that affect voting.
type candidate struct {
	id     string
	voter  bool
	leader bool
	// well is set if the server responds and is caught up. stable and lost are
	// set once it has been well, or not well, for a while.
	well, stable, lost bool
	// since is when well last changed.
	since time.Time
	// unreachable is set if the server does not respond to the leader's heartbeats now. The fields
	// above can be seconds old, and a server that is only slow or behind still counts toward the quorum.
	unreachable bool
	// left is set if an operator removed the server and it only remains to be
	// dropped from the configuration.
	left bool
}

// voting decides which servers to promote and demote. It aims for an odd number
// of healthy voters, up to most, and moves a lost voter's vote to a stable
// nonvoter. An unhealthy voter keeps its vote if there is no replacement,
// because fewer voters would need the same quorum. The leader always keeps its
// vote. While a voter that has left is still a member, no other voter is
// demoted, because losing both could break the quorum.
func voting(all []candidate, most int) (promote, demote []string) {
	all = slices.SortedFunc(slices.Values(all), func(a, b candidate) int { return cmp.Compare(a.id, b.id) })
	var servers, voters, leaving int
	var spares, lost []candidate
	for _, c := range all {
		if c.left {
			if c.voter {
				leaving++
			}
			continue
		}
		servers++
		switch {
		case c.voter:
			voters++
			if c.lost && !c.leader {
				lost = append(lost, c)
			}
		case c.stable:
			spares = append(spares, c)
		}
	}
	target := odd(min(most, servers))
	if leaving > 0 {
		lost = nil
	} else if voters > target {
		return nil, surplus(all, voters-target)
	}
	for _, c := range lost {
		if len(promote) == len(spares) || !quorumWithout(all, c.id, func(c candidate) bool { return !c.unreachable }) {
			continue
		}
		promote = append(promote, spares[len(promote)].id)
		// Autopilot demotes before it promotes, and a demotion takes effect before it is committed. If the
		// remaining voters have no quorum, the demoted server cannot restore it. A voter that still
		// responds is therefore demoted in a later round, as a surplus.
		if c.unreachable {
			demote = append(demote, c.id)
		}
	}
	spares = spares[len(promote):]
	// Correct an even number first, then add pairs.
	for n := odd(min(target, voters+len(spares))) - voters; n > 0; n-- {
		promote = append(promote, spares[0].id)
		spares = spares[1:]
	}
	return promote, demote
}

// odd returns the largest odd number up to n, and at least 1.
func odd(n int) int { return max(1, n-1+n%2) }

// surplus returns n voters to demote: first unreachable ones, then unhealthy ones.
func surplus(all []candidate, n int) []string {
	var out []string
	for _, group := range []func(candidate) bool{
		func(c candidate) bool { return c.unreachable },
		func(c candidate) bool { return !c.unreachable && !c.well },
		func(c candidate) bool { return !c.unreachable && c.well },
	} {
		for _, c := range all {
			if len(out) < n && c.voter && !c.leader && !c.left && group(c) {
				out = append(out, c.id)
			}
		}
	}
	return out
}

// removable reports whether a majority of the remaining voters would be healthy
// after removing a server.
func removable(all []candidate, id string) bool {
	return quorumWithout(all, id, func(c candidate) bool { return c.well && !c.left })
}

// quorumWithout reports whether counts is true for a majority of the voters other than id.
func quorumWithout(all []candidate, id string, counts func(candidate) bool) bool {
	voters := 0
	counted := 0
	for _, c := range all {
		if !c.voter || c.id == id {
			continue
		}
		voters++
		if counts(c) {
			counted++
		}
	}
	return 2*counted > voters
}
