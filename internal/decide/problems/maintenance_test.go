package problems_test

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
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

func TestSlowSwitchOrStandbyInARoundRaisesNoAlert(t *testing.T) {
	type scene = statetest.Scene
	// alerts returns the alerts after an instance on a host has not responded for a time.
	alerts := func(instance, host string, lasts time.Duration) func(*scene) string {
		return func(s *scene) (raised string) {
			check := problems.Check{Name: "database:" + instance, Severity: state.SeverityError, Since: s.Time}
			v := problems.View{Now: s.Time, Cluster: s.Build(), Host: "c", Connected: true}
			v.Facts = map[string]problems.Facts{host: {Checks: []problems.Check{check}}}
			var w problems.Watch
			w.Look(v)
			v.Now = v.Now.Add(lasts)
			for _, a := range w.Look(v).Raised {
				raised += a.ID() + "\n"
			}
			return raised
		}
	}
	draining := func(s *scene) { s.Maintain("a", state.MaintenanceDraining) }
	checking := func(s *scene) { s.Maintain("b", state.MaintenanceChecking) }
	stopping := func(s *scene) {
		s.Switch(state.SwitchStopping)
		s.Primary.PhaseAt = s.Time
	}
	promoting := func(s *scene) { s.Switch(state.SwitchPromoting) }

	expect := statetest.Rules(t, statetest.New, alerts("db-2", "b", 3*time.Minute))
	expect("the standby fails outside a round", "database_down")
	expect("the standby's host has returned", "", checking)
	expect("the round is at another host", "database_down", draining)
	expect("the standby starts after a manual drain", "", func(s *scene) { s.Standby.Phase = state.Starting })
	expect("the report names a standby that is gone", "", checking, func(s *scene) { s.Standby = state.Instance{} })
	expect("a planned promotion", "", draining, promoting, func(s *scene) { s.Pair.Switch.Checkpoint = 1 })
	expect("a failover", "database_down", draining, promoting)

	expect = statetest.Rules(t, statetest.New, alerts("db-1", "a", 3*time.Minute))
	expect("the primary stops for a switch", "", draining, stopping)
	expect("the primary fails before its switch", "database_down", draining)
	expect("the primary fails while the standby is away", "database_down", checking)

	expect = statetest.Rules(t, statetest.New, alerts("db-1", "a", 11*time.Minute))
	expect("the switch hangs", "service_down", draining, stopping)
}

func TestReadOnlyLinkRaisesNoAlertWhileTheStandbyIsMaintained(t *testing.T) {
	alerts := func(link string) func(*statetest.Scene) string {
		return func(s *statetest.Scene) (raised string) {
			v := problems.View{Now: s.Time, Cluster: s.Build(), Host: "c", Connected: true}
			v.Facts = map[string]problems.Facts{"c": {Links: map[string]string{link: "timeout"}}}
			var w problems.Watch
			w.Look(v)
			v.Now = v.Now.Add(3 * time.Minute)
			for _, a := range w.Look(v).Raised {
				raised += a.ID() + "\n"
			}
			return raised
		}
	}
	draining := func(s *statetest.Scene) { s.Maintain("b", state.MaintenanceDraining) }
	expect := statetest.Rules(t, statetest.New, alerts("db-ro"))
	expect("outside a round", string(problems.LinkDown))
	expect("the standby's host is drained", "", draining)
	expect = statetest.Rules(t, statetest.New, alerts("db"))
	expect("the link to the primary", string(problems.LinkDown), draining)
}
