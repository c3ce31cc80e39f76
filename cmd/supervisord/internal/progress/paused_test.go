package progress

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestAPausedReleaseSuggestsRollbackOnlyIfItIsPossible(t *testing.T) {
	for why, want := range map[string]bool{"web-1 failed": true, "web-1 failed" + state.NoRollbackSuffix: false} {
		err := new(Watch).result(api.Release{Revision: 1, State: state.ReleasePaused, Why: why})
		if err == nil || strings.Contains(err.Error(), "supervisord rollback") != want {
			t.Errorf("got %v, want a suggestion to roll back: %t", err, want)
		}
	}
}
