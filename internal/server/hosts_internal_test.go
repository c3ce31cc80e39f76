package server

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestVoterThatTheQuorumNeedsCannotBeRemoved(t *testing.T) {
	// Host a is removed. A host in capitals votes, and one with an exclamation mark is lost.
	for hosts, rejected := range map[string]bool{
		"A B C!": true, "A B C D! E!": true, "A B C! d": true,
		"A B C": false, "A! B C": false, "A! B C D E!": false, "A B C D E!": false, "a B C D!": false, "A b": false, "A b!": false,
	} {
		v := view{Cluster: state.New()}
		for word := range strings.FieldsSeq(hosts) {
			h := state.Host{Name: strings.ToLower(word[:1]), Server: word, Format: state.Format}
			if strings.HasSuffix(word, "!") {
				h.Lost = time.Unix(1, 0)
			}
			v.Hosts = v.Hosts.Put(h.Name, h)
			v.local.Members = append(v.local.Members, api.Member{Server: h.Server, Voter: word[:1] != h.Name})
		}
		if err := v.checkQuorumWithout("a"); (err != nil) != rejected {
			t.Errorf("%s: got %v, want a rejection: %t", hosts, err, rejected)
		}
	}
}
