package membership_test

import (
	"bytes"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/raftstore/wire"
)

func TestRemovalInABorrowedStateCounts(t *testing.T) {
	s := statetest.New()
	s.NoStandby()
	s.B.Server, s.B.Lost = "removed", s.Time
	after, err := s.Apply(state.RemoveHost{Name: "b"})
	if err != nil {
		t.Fatal(err)
	}
	var snapshot bytes.Buffer
	if _, err := after.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	r := replica.New()
	if err := r.Borrow(&snapshot); err != nil {
		t.Fatal(err)
	}
	for server, want := range map[string]bool{"removed": true, "member": false} {
		if got := membership.NewDenylist(r).Denied(wire.Peer{Server: server}); got != want {
			t.Errorf("%s is denied: %t", server, got)
		}
	}
}
