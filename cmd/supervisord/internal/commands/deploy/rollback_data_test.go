package deploy

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestDefaultRevisionForDataOnAnOlderDaemon(t *testing.T) {
	earlier := []api.Release{
		{Revision: 3, State: state.ReleaseFailed}, {Revision: 2, State: state.ReleaseHealthy}, {Revision: 1, State: state.ReleaseHealthy},
	}
	for name, back := range map[string]uint64{"an automatic rollback": 2, "a hotfix": 0} {
		active := api.Release{Revision: 4, State: state.ReleaseHealthy, InForce: true, Back: back}
		if got, err := revisionBeforeDamage(append([]api.Release{active}, earlier...)); err != nil || got != 2 {
			t.Errorf("after %s, the default is revision %d (%v), want 2", name, got, err)
		}
	}
}
