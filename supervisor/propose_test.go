package supervisor

import (
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// propose commits commands. It retries if the outcome is unknown, because a busy machine
// causes elections. A retry may be refused because the first attempt took effect.
func propose(t *testing.T, h *testHost, cmds ...state.Command) {
	t.Helper()
	retried := false
	eventually(t, "the commands are committed", func() string {
		err := h.node.Cluster.Propose(t.Context(), cmds...)
		refused := errors.Is(err, state.ErrRefused)
		if refused && !retried {
			t.Fatal(err)
		}
		if err == nil || refused {
			return ""
		}
		retried = true
		return err.Error()
	})
}
