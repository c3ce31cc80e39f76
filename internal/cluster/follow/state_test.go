package follow

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// catchingUp is a host that catches up immediately after the first read of its state.
type catchingUp struct{ reads uint64 }

func (h *catchingUp) Connected() bool { return h.reads > 0 }

func (h *catchingUp) Current() (state.Cluster, <-chan struct{}) {
	h.reads++
	return state.Cluster{Index: h.reads}, nil
}

func TestStateFromBeforeCatchingUpIsNotCurrent(t *testing.T) {
	h := &catchingUp{}
	for n, want := range []bool{false, true} {
		if c, current := State(h); current != want || c.Index != uint64(n+1) {
			t.Errorf("read %d: got index %d and current %t, want current %t", n+1, c.Index, current, want)
		}
	}
}
