package problems

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestACheckFromADatabasesStartIsNoProblem(t *testing.T) {
	ready, c := time.Unix(1000, 0), state.New()
	c.Instances = c.Instances.Put("db", state.Instance{Name: "db-1", Phase: state.Ready, PhaseAt: ready})
	facts := map[string]Facts{"a": {Checks: []Check{{Name: "database:db-1", Since: ready.Add(-time.Minute)}}}}
	for after, want := range map[time.Duration]int{time.Second: 0, time.Minute: 1} {
		if got := (View{Cluster: c, Host: "a", Now: ready.Add(after), Facts: facts}).checks(nil); len(got) != want {
			t.Errorf("after %s: %v", after, got)
		}
	}
}

func TestStartingStandbyIsNoDatabaseOutage(t *testing.T) {
	facts := map[string]Facts{"a": {Checks: []Check{{Name: "database:db-2"}}}}
	for phase, want := range map[state.Phase]int{state.Starting: 0, state.Ready: 1} {
		c := state.New()
		c.Instances = c.Instances.Put("db", state.Instance{Name: "db-2", Role: state.RoleStandby, Phase: phase})
		if got := (View{Cluster: c, Host: "a", Facts: facts}).checks(nil); len(got) != want {
			t.Errorf("%s: %v", phase, got)
		}
	}
}
