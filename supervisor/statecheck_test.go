package supervisor

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The first host is the one that could create a second cluster once its Raft log is gone.
func TestHostWhoseStateDiffersStopsLeadingAndIsRepaired(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	hosts := form(t)
	first := hosts[0]
	eventually(t, "the state is damaged", func() string {
		c, _ := first.node.Cluster.Current()
		c.Retired = []string{"an image that is in use"}
		var damaged bytes.Buffer
		_, err := c.WriteTo(&damaged)
		if err == nil {
			err = first.node.Cluster.Restore(&damaged)
		}
		if err == nil {
			err = first.node.Cluster.Propose(t.Context(), state.DrainHost{Name: "b"})
		}
		if err != nil {
			return err.Error()
		}
		return ""
	})
	eventually(t, "the host finds out", func() string {
		if d := first.node.StateCheck.Difference(); !d.Outvoted || !slices.Contains(d.Parts, "retired") || first.store.Stats().IsLeader {
			return fmt.Sprintf("%+v, %+v", d, first.store.Stats())
		}
		return ""
	})
	for _, h := range hosts[1:] {
		if d := h.node.StateCheck.Difference(); d.Outvoted {
			t.Errorf("%s differs too: %+v", h.name, d)
		}
	}

	// This is the runbook's remedy.
	first.stop()
	for _, name := range []string{"log", "snapshots"} {
		if err := os.RemoveAll(filepath.Join(first.dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	first.start()
	eventually(t, "the host has the others' state", func() string {
		ours, _ := first.node.Cluster.Current()
		theirs, _ := hosts[1].node.Cluster.Current()
		if ours.Index != theirs.Index || ours.ID != theirs.ID || len(ours.Retired) > 0 {
			return fmt.Sprintf("it has entry %d of %d, and the retired images %q", ours.Index, theirs.Index, ours.Retired)
		}
		return first.sees(3, 3)
	})
}
