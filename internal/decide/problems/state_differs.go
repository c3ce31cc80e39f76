package problems

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// StateDiffers means that a host's copy of the replicated state is not the same as the other hosts'.
const StateDiffers Key = "state_differs"

// StateDifference is the result of a host's comparison of its state with the voters'.
type StateDifference struct {
	// Parts names the parts of the state that differ.
	Parts []string `json:"parts,omitempty"`
	// Outvoted is set if a majority of the voters share the other state. Otherwise, that state is the leader's.
	Outvoted bool `json:"outvoted,omitempty"`
}

func differingStates(v View) (all []Problem) {
	for _, host := range v.reporting() {
		d := v.Facts[host].State
		if len(d.Parts) == 0 {
			continue
		}
		parts := strings.Join(d.Parts, ", ")
		p := Problem{
			Key: StateDiffers, Severity: state.SeverityError, Subject: AboutHost.Subject(host),
			Summary: fmt.Sprintf("the state on %s differs from the leader's (%s), and no majority shows which is right", host, parts),
			Hint:    "start the hosts that are down, and run the same version on all hosts",
		}
		if d.Outvoted {
			p.Summary = fmt.Sprintf("the state on %s differs from the cluster's (%s), so it does not lead", host, parts)
			p.Hint = "on " + host + ", stop the daemon, move log and snapshots out of its state directory, and start it again"
		}
		all = append(all, p)
	}
	return all
}
