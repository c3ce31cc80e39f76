package maintenance

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestWaitingReportsARunningUpdateOnlyIfThereIsACommand(t *testing.T) {
	for _, settings := range []*state.MaintenanceSettings{nil, {Schedule: "0 4 * * sun"}, {Exec: []string{"update"}}} {
		var v problems.View
		v.Cluster.Spec.Maintenance, v.Cluster.Maintenance.Phase = settings, state.MaintenanceUpdating
		want := settings != nil && len(settings.Exec) > 0
		if why := Waiting(v); why == "" || strings.Contains(why, "still running") != want {
			t.Errorf("with %+v, Waiting returns %q", settings, why)
		}
	}
}
