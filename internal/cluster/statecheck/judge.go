package statecheck

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// difference describes how this host's state differs. The zero value means that it does not.
type difference struct {
	// holders lists the servers that share the other state, and parts names what differs.
	holders, parts []string
}

func isMajority(servers, voters []string) bool {
	count := 0
	for _, id := range servers {
		if slices.Contains(voters, id) {
			count++
		}
	}
	return 2*count > len(voters)
}

// judge compares this host's checksums with those of a majority of the voters, or else with the leader's. sums has
// the servers that could be compared, including self. The result is final if a majority has decided it.
func judge(self, leader string, voters []string, sums map[string]state.Checksums) (d difference, isFinal bool) {
	against := func(other string) difference {
		holders := slices.DeleteFunc(slices.Sorted(maps.Keys(sums)), func(id string) bool { return !maps.Equal(sums[id], sums[other]) })
		return difference{holders, sums[self].Differences(sums[other])}
	}
	reference := leader
	for _, id := range voters {
		if _, known := sums[id]; known && isMajority(against(id).holders, voters) {
			reference, isFinal = id, true
		}
	}
	if _, known := sums[reference]; !known || maps.Equal(sums[self], sums[reference]) {
		return difference{}, isFinal
	}
	return against(reference), isFinal
}
