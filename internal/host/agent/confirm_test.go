package agent

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestReleaseWithTLSIsConfirmedBeforeAnInstanceIsReady(t *testing.T) {
	c := state.New()
	c.Spec.TLS = &state.TLS{}
	c.Rollout = state.Rollout{Revision: 1, Index: 7}
	for routes, want := range map[uint64]bool{6: true, 7: false} {
		if got := awaited(c, state.Host{Routes: routes}); got != want {
			t.Errorf("after index %d, a confirmation is awaited: %v", routes, got)
		}
	}
}
