package state_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// idleDatabase returns a scene in which each of databaseOperations can start.
func idleDatabase() *scene {
	s := statetest.New()
	s.DB.Backup = &state.Backup{Engine: "postgres"}
	s.Older = s.Backup(1, time.Hour)
	s.Spec.Services["migrate"] = state.Service{Name: "migrate", Hash: "1", Replicas: 1, Job: &state.Job{}}
	s.Scales = s.Scales.Put("migrate", state.Scale{Service: "migrate", Desired: 1})
	s.Maintain("a", state.MaintenanceDraining)
	return s
}

func databaseOperations() map[string]state.Command {
	restore := func(service, to string) state.Command {
		return state.BeginTask{Kind: state.TaskRestore, Service: service, Host: "a", Backup: "db-1", To: to}
	}
	return map[string]state.Command{
		"test":      state.BeginTask{Kind: state.TaskRestoreTest, Service: "db", Host: "a", Backup: "db-1"},
		"backup":    state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"},
		"export":    restore("db", "file:/dump"),
		"alongside": restore("db", "database:copy"),
		"restore":   restore("db", ""),
		"import":    restore("other", "service:db"),
		"move":      state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "c"},
		"migration": state.Place{Service: "migrate", Slot: 1, Host: "c", Revision: "1"},
		"restart":   state.Drain{ID: "db-1.1"},
		"switch":    state.SwitchPrimary{Service: "db"},
		"update":    state.AdvanceMaintenance{ID: 90, Host: "a", Phase: state.MaintenanceDraining, Boot: "old"},
	}
}

// startSecond starts one operation, and returns the result of starting another after a delay.
func startSecond(t *testing.T, s *scene, first, second state.Command, delay time.Duration) error {
	t.Helper()
	c, err := s.Apply(first)
	if err != nil {
		t.Fatalf("%+v: %v", first, err)
	}
	_, errs := state.Apply(c, c.Index+1, state.Proposal{At: c.Time.Add(delay), Commands: []state.Command{second}})
	return errs[0]
}

func TestEveryPairOfOperations(t *testing.T) {
	// mayStartDuring lists what may start during each operation. Everything else must wait.
	mayStartDuring := map[string]string{
		"test":      "import migration restart switch",
		"export":    "migration restart",
		"alongside": "migration",
		"import":    "test",
		"move":      "migration restart",
		"migration": "test export alongside move",
		"restart":   "test export move",
		"switch":    "test",
		"update":    "restart switch",
	}
	for running, first := range databaseOperations() {
		for next, second := range databaseOperations() {
			err := startSecond(t, idleDatabase(), first, second, time.Minute)
			// A switch without a running primary is a failover, which has other conditions.
			otherReason := running == next || (running == "restart" && next == "switch")
			switch allowed := slices.Contains(strings.Fields(mayStartDuring[running]), next); {
			case allowed && err == nil:
			case allowed || !errors.Is(err, state.ErrRefused):
				t.Errorf("%s during %s: allowed is %t, but got %v", next, running, allowed, err)
			case !otherReason && !strings.Contains(err.Error(), "is in progress") && !strings.Contains(err.Error(), "migrate-1 is running"):
				t.Errorf("%s during %s does not name what it waits for: %v", next, running, err)
			}
		}
	}
}

func TestExceptionsToOverlaps(t *testing.T) {
	ops := databaseOperations()
	rules := func(first string, second state.Command, delay time.Duration) func(string, string, ...func(*scene)) {
		return statetest.Rules(t, idleDatabase, func(s *scene) string {
			if err := startSecond(t, s, ops[first], second, delay); err != nil {
				return err.Error()
			}
			return ""
		})
	}
	rules("migration", ops["backup"], time.Hour)("a backup during a hung migration", "")
	rules("migration", ops["restore"], time.Hour)("a restore during a hung migration", "migrate-1")
	rules("backup", state.Drain{ID: "db-1.1", Urgent: true}, 0)("an eviction", "")
	rules("update", state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a", By: "root"}, 0)("a backup by the update command", "")

	expect := rules("migration", ops["backup"], 0)
	expect("Redis", "", func(s *scene) { s.DB.Backup.Engine = "redis" })
	expect("a scheduled job", "", func(s *scene) { s.Spec.Services["migrate"].Job.Schedule = "@daily" })
	expect("the job prepares the database's start", "", func(s *scene) { s.DB.DependsOn = []state.Dependency{{Service: "migrate"}} })
	expect("an earlier format", "", func(s *scene) { s.B.Format = stateformat.Avoidance - 1 })

	expect = rules("backup", ops["restart"], 0)
	expect("an operator's stop", "", func(s *scene) { s.DBScale.Rest = &state.Rest{} })
	expect("an unhealthy server", "", func(s *scene) { s.Primary.Unhealthy = "it hangs" })
	expect("a backup of files", "", func(s *scene) { s.DB.Backup.Engine = "files" })

	rules("migration", ops["switch"], 0)("a failover", "", loseA)
	rules("migration", state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "c", Backup: "db-1"}, 0)(
		"a recovery", "", (*scene).NoStandby, loseA)

	files := func(s *scene) { s.Web.Backup = &state.Backup{Engine: "files"} }
	expect = rules("migration", state.BeginTask{Kind: state.TaskRestore, Service: "web", Host: "a", Backup: "db-1"}, 0)
	expect("a restore of other files", "", files)
	expect("a restore of files that the database mounts", "migrate-1", files, func(s *scene) {
		s.Web.Stateful = true
		s.Web.Container = s.DB.Container
	})
}

func TestFailoverEndsRestoreFromAnotherService(t *testing.T) {
	s := statetest.With(idleDatabase, loseA)()
	s.Task = state.Task{ID: "other.90", Kind: state.TaskRestore, Service: "other", Host: "a", To: "service:db"}
	c, err := s.Apply(state.SwitchPrimary{Service: "db"})
	if result, _ := c.TaskResultOf(s.Task.ID); err != nil || !strings.Contains(result.Error, "has taken over") {
		t.Errorf("got %v and the result %+v", err, result)
	}
}

func TestRecoveryEndsRestoreFromAnotherService(t *testing.T) {
	for _, committed := range []bool{false, true} {
		s := statetest.With(idleDatabase, (*scene).NoStandby, loseA)()
		s.Task = state.Task{ID: "other.90", Kind: state.TaskRestore, Service: "other", Host: "a", To: "service:db"}
		s.Task.Committed = committed
		c, err := s.Apply(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "c", Backup: "db-1"})
		if result, _ := c.TaskResultOf(s.Task.ID); err != nil || !strings.Contains(result.Error, "is lost") {
			t.Errorf("got %v and the result %+v", err, result)
		}
	}
}
