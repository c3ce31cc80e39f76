package problems_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/supervisor/problems"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestRebootIsNeededAfterAWeek(t *testing.T) {
	now := time.Date(2026, 3, 10, 0, 0, 0, 0, time.UTC)
	for days, want := range map[int]bool{6: false, 8: true} {
		facts := map[string]problems.Facts{"a": {System: problems.System{RebootDue: now.AddDate(0, 0, -days)}}}
		found := problems.Find(problems.View{Now: now, Cluster: state.New(), Host: "a", Connected: true, Facts: facts})
		if slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Key == problems.RebootNeeded }) != want {
			t.Errorf("after %d days, the problems are %+v", days, found)
		}
	}
}

func TestUpdateThatStopsDockerAlertsAfterTenMinutes(t *testing.T) {
	start := time.Date(2026, 3, 10, 0, 0, 0, 0, time.UTC)
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format})
	c.Maintenance = state.Maintenance{ID: 1, Hosts: []string{"a"}, Phase: state.MaintenanceUpdating, Since: start}
	facts := map[string]problems.Facts{"a": {Checks: []problems.Check{{Name: "engine", Severity: state.SeverityError, Since: start}}}}
	for minutes, want := range map[time.Duration]int{9: 0, 11: 1} {
		v := problems.View{Now: start.Add(minutes * time.Minute), Cluster: c, Host: "a", Connected: true, Facts: facts}
		if raised := new(problems.Watch).Look(v).Raised; len(raised) != want {
			t.Errorf("after %d minutes, the alerts are %+v", minutes, raised)
		}
	}
}
