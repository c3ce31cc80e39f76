package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestSurgeThatNginxHoldsBackFailsNoRelease(t *testing.T) {
	for excess, fails := range map[float64]bool{0: true, 30: false} {
		v := visit(t, 1, shop("web", "v1", 1))
		v.serve(60)
		v.excess = map[string]float64{"web": excess}
		v.behave = func(i state.Instance) behavior {
			if i.Revision == "v2" {
				return behavior{slow: 1}
			}
			return behavior{}
		}
		v.release(shop("web", "v2", 1))
		for range 200 {
			v.step()
		}
		if got := v.last(state.EventReleaseFailed); (got != "") != fails {
			t.Errorf("with an excess of %.0f requests per second, the failure is %q", excess, got)
		}
	}
}
