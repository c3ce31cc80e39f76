package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestUsualErrorsDoNotProlongABurst(t *testing.T) {
	for burst, seed := range map[string]uint64{"an outage": 1000403, "a cold start": 1000649, "a warm-up": 2000459} {
		if outcome, _ := simulate(t, seed, 0); outcome != state.ReleaseHealthy {
			t.Errorf("after %s, the release is %s", burst, outcome)
		}
	}
}
