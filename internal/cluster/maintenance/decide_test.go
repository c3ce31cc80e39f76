package maintenance

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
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

func TestScheduledRoundsAreHoursApart(t *testing.T) {
	sunday := time.Date(2027, 1, 3, 4, 0, 0, 0, time.UTC)
	for cron, want := range map[string]time.Duration{
		"* 4 * * sun": 7 * 24 * time.Hour, "* * * * *": 4 * time.Hour, "0 */4 * * *": 4 * time.Hour,
	} {
		v := problems.View{Now: sunday.Add(5 * time.Second)}
		v.Cluster.Spec.Maintenance = &state.MaintenanceSettings{Schedule: cron}
		v.Cluster.Maintenance = state.Maintenance{Schedule: cron, Next: sunday}
		cmds := Decide(v)
		if len(cmds) != 2 || cmds[0].(state.ScheduleMaintenance).Next.Sub(sunday) != want {
			t.Errorf("%s: got %+v, want a round now and the next one after %s", cron, cmds, want)
		}
	}
}
