package state_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

type scene = statetest.Scene

// rejection returns why a command is rejected, or "".
func rejection(cmd state.Command) func(*scene) string {
	return resultOf(cmd, func(state.Cluster) string { return "" })
}

// resultOf returns why a command is rejected, or else a description of the state after it.
func resultOf(cmd state.Command, describe func(state.Cluster) string) func(*scene) string {
	return func(s *scene) string {
		c, err := s.Apply(cmd)
		if err != nil {
			return err.Error()
		}
		return describe(c)
	}
}

func pairAfter(cmd state.Command) func(*scene) string {
	return resultOf(cmd, func(c state.Cluster) string {
		p, _ := c.Pairs.Get("db")
		return fmt.Sprintf("primary=%s; standby=%s; sync=%s; fenced=%s; switch=%s; lineage=%s; failures=%d; error=%s; tasks=%d",
			p.Primary, p.Standby.Host, p.Sync, p.Fenced, p.Switch.Phase, p.Lineage, p.Failures, p.Error, c.Tasks.Len())
	})
}

// advance returns a step by the primary of a new scene.
func advance(step state.PairStep) state.AdvancePair {
	s := statetest.New()
	return state.AdvancePair{Service: "db", Version: s.Pair.Version, Step: step, Instance: s.Primary.ID, Position: 100}
}

func primaryIs(phase state.Phase) func(*scene) { return func(s *scene) { s.Primary.Phase = phase } }

func standbyAt(stage state.StandbyStage) func(*scene) {
	return func(s *scene) { s.Pair.Standby.Stage = stage }
}

func taskRuns(kind state.TaskKind) func(*scene) { return func(s *scene) { s.StartTask(kind, "a") } }

func hostFormat(format int) func(*scene) { return func(s *scene) { s.C.Format = format } }

func loseA(s *scene) { s.A.Lost = s.Time }

func loseB(s *scene) { s.B.Lost = s.Time }

func async(s *scene) { s.Async() }

func vacant(s *scene) { s.Task.Vacant = true }

func preparing(s *scene) { s.Switch(state.SwitchPreparing) }

func stopping(s *scene) { s.Switch(state.SwitchStopping) }

func promoting(s *scene) { s.Switch(state.SwitchPromoting) }

func noPrimary(s *scene) { s.Primary = state.Instance{} }

func newPrimary(s *scene) { s.Primary.ID = "db-1.99" }

func keyRemoved(s *scene) { s.DB.Database.Standby = false }

func brokenStandby(s *scene) { s.Pair.Failures = 5 }

// A primary that has served without being fenced may acknowledge commits after its standby is promoted.
func TestFailoverNeedsAFencedPrimary(t *testing.T) {
	for _, cmd := range []state.Command{advance(state.StepFailOver), state.SwitchPrimary{Service: "db"}} {
		expect := statetest.Rules(t, statetest.With(statetest.New, loseA), pairAfter(cmd))
		expect("it is fenced", "primary=b; standby=b; sync=; fenced=; switch=promoting; lineage=1;")
		expect("a new instance serves", "refused", newPrimary)
		expect("a new instance has served", "refused", newPrimary, primaryIs(state.Draining))
		expect("a new instance has not served yet", "primary=b", newPrimary, primaryIs(state.Starting))
		expect("no instance exists", "primary=b", noPrimary)
		expect("the standby is joining", "refused", func(s *scene) { s.Pair.Sync = state.SyncJoining })
	}
}

func TestFencedNamesTheVerifiedInstanceUntilSyncEnds(t *testing.T) {
	for step, want := range map[state.PairStep]string{state.StepSynced: "db-1.1", state.StepLeave: "", state.StepDrop: ""} {
		s := statetest.New()
		s.Pair.Fenced = "an earlier instance"
		c, err := s.Apply(advance(step))
		if p, _ := c.Pairs.Get("db"); err != nil || p.Fenced != want {
			t.Errorf("after %s, Fenced is %q, want %q: %v", step, p.Fenced, want, err)
		}
	}
}

func TestStepsThatAPairAccepts(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, func(s *scene) string {
		steps := []state.PairStep{
			state.StepOffer, state.StepBuilt, state.StepReport, state.StepFitness, state.StepRestart, state.StepLimits,
			state.StepJoin, state.StepSynced, state.StepLeave, state.StepDrop, state.StepForget,
			state.StepAbort, state.StepStop, state.StepHandOver, state.StepFailOver, state.StepPromoted,
		}
		return fmt.Sprint(slices.DeleteFunc(steps, func(step state.PairStep) bool { return rejection(advance(step))(s) != "" }))
	})
	byStandby := func(s *scene) {
		s.Primary = state.Instance{}
		s.Standby.ID = advance("").Instance
	}
	expect("no standby", "[limits]", (*scene).NoStandby)
	expect("no standby and no key", "[limits forget]", (*scene).NoStandby, keyRemoved)
	expect("assigned", "[offer limits drop]", async, standbyAt(state.StandbyAssigned))
	expect("assigned, with a new primary", "[drop]", async, standbyAt(state.StandbyAssigned), newPrimary)
	expect("offered", "[built limits drop]", async, standbyAt(state.StandbyOffered))
	expect("built", "[report fitness restart limits join drop]", async)
	expect("built, with a new primary", "[report fitness restart drop]", async, newPrimary)
	expect("synchronous", "[report fitness restart limits synced leave drop]")
	expect("a new primary", "[report fitness restart leave drop]", newPrimary)
	expect("a failed primary", "[report fitness restart leave drop]", primaryIs(state.Failed))
	expect("no primary", "[report fitness restart leave drop]", byStandby)
	expect("a lost primary", "leave drop fail_over]", loseA)
	expect("preparing", "leave drop abort stop]", preparing)
	expect("preparing, with a new primary", "leave drop abort]", preparing, newPrimary)
	expect("stopping", "leave drop abort]", stopping, loseA)
	expect("stopped", "leave drop abort hand_over]", stopping, noPrimary)
	expect("stopped after the checkpoint", "leave drop abort]", stopping, noPrimary, func(s *scene) { s.Pair.Switch.Position = 101 })
	expect("promoting", "[report fitness restart promoted]", promoting, byStandby)
	expect("promoting another instance", "[report fitness restart]", promoting, keyRemoved)

	expect = statetest.Rules(t, statetest.New, rejection(state.AdvancePair{Service: "web", Step: state.StepError}))
	expect("no pair", "has changed")
}

func TestOnlyAStandbyThatConnectsLosesItsFailures(t *testing.T) {
	report := advance(state.StepReport)
	apart := func(s *scene) { s.Pair.Standby.Streaming = false }
	expect := statetest.Rules(t, statetest.New, pairAfter(report))
	expect("it stays disconnected", "failures=5", brokenStandby, apart)

	report.Streaming = true
	expect = statetest.Rules(t, statetest.New, pairAfter(report))
	expect("it connects", "failures=0", brokenStandby, apart)
	expect("it stays connected", "failures=5", brokenStandby)
}

func TestStandbyIsReplacedOnlyWhileThePrimaryServes(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, rejection(state.AssignStandby{Service: "db", Version: 7, Host: "c"}))
	expect("it serves", "")
	expect("no key", "does not set", keyRemoved)
	expect("a newer pair", "is changing", func(s *scene) { s.Pair.Version++ })
	expect("a switch", "is changing", preparing)
	expect("a move", "is changing", taskRuns(state.TaskMove))
	expect("a restore", "is changing", taskRuns(state.TaskRestore), vacant)
	expect("it starts", "not ready", primaryIs(state.Starting))
	expect("a lost host", "cannot have", func(s *scene) { s.C.Lost = s.Time })
	expect("the primary's host", "cannot have", func(s *scene) { s.Primary.Host = "c" })
}

func TestOneStandbyStartsOnCompleteData(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, pairAfter(state.PlaceStandby{Service: "db", Slot: 3, Revision: "1"}))
	gone := func(s *scene) { s.Standby = state.Instance{} }
	expect("an instance exists", "db-2 still exists")
	expect("no instance exists", "standby=b", gone)
	expect("a service with a similar name has one", "standby=b", func(s *scene) { s.Standby.Service = "db-2" })
	expect("a newer definition", "newer definition", gone, func(s *scene) { s.DB.Hash = "2" })
	expect("an incomplete copy", "no data yet", gone, standbyAt(state.StandbyOffered))
	expect("a lost host", "is lost", gone, loseB)
	expect("a used slot", "db-1 still exists", gone, func(s *scene) { s.Primary.Slot = 3 })
	expect("repaired files", "error=;", gone, func(s *scene) { s.Pair.Error = state.OtherDatabase })
	expect("a release is in progress", "standby=b", gone, func(s *scene) {
		old := s.Build().Spec
		db := s.DB
		db.Hash = "0"
		old.Services["db"] = db
		s.Releases = s.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: old})
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Ran: map[string]string{"db": "0"}}
	})
}

func TestSwitchNeedsAWorkingStandbyAndAnIdlePrimary(t *testing.T) {
	unhealthy := func(s *scene) { s.Primary.Unhealthy = "timeout" }
	expect := statetest.Rules(t, statetest.New, pairAfter(state.SwitchPrimary{Service: "db"}))
	expect("no key", "has no standby", keyRemoved)
	expect("a promotion without the key", "already being switched", promoting, keyRemoved)
	expect("a promotion whose standby starts", "already being switched", promoting, func(s *scene) { s.Standby.Phase = state.Starting })
	expect("a promotion whose standby has recovered", "already being switched", promoting, brokenStandby)
	expect("stopped", "is stopped", func(s *scene) { s.DBScale.Desired = 0 })
	expect("the standby starts", "no running standby", func(s *scene) { s.Standby.Phase = state.Starting })
	expect("the standby is lost", "no running standby", loseB)
	expect("the standby is disconnected", "not connected", func(s *scene) { s.Pair.Standby.Streaming = false })
	expect("the standby is unfit", "cannot take over", func(s *scene) { s.Pair.Standby.Unfit = "paused" })
	expect("a migration", "migrate-1 is running", (*scene).Migrate)
	expect("a migration among older hosts", "switch=preparing", (*scene).Migrate, hostFormat(stateformat.DataFacts-1))
	expect("a backup", "in progress", taskRuns(state.TaskBackup))
	expect("a restore test", "switch=preparing", taskRuns(state.TaskRestoreTest))
	expect("a prune", "switch=preparing", taskRuns(state.TaskPrune))
	expect("an unhealthy primary", "switch=preparing", unhealthy)
	expect("lost early in a move", "switch=promoting", loseA, taskRuns(state.TaskMove))
	expect("lost in a restore", "tasks=0", loseA, taskRuns(state.TaskRestore), vacant)
	expect("lost in a restore elsewhere", "tasks=1", loseA, func(s *scene) { s.StartTask(state.TaskRestore, "c") })
	expect("lost in a prune", "tasks=1", loseA, taskRuns(state.TaskPrune))

	expect = statetest.Rules(t, statetest.New, pairAfter(state.SwitchPrimary{Service: "db", Force: true}))
	expect("forced on a healthy primary", "switch=preparing")
	expect("forced on an unhealthy primary", "switch=promoting", unhealthy)

	expect = statetest.Rules(t, statetest.New, pairAfter(advance(state.StepStop)))
	expect("a migration has started since", "switch=;", preparing, (*scene).Migrate)
}

func TestPairFollowsItsDataAndItsHosts(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, pairAfter(state.ScheduleMaintenance{}))
	homeless := func(s *scene) { s.Home = state.Home{} }
	removeA := func(s *scene) { s.A = state.Host{} }
	expect("the data is given up", "primary=; standby=; sync=; fenced=; switch=; lineage=;", homeless)
	expect("the primary's host is removed", "primary=b", homeless, removeA)
	expect("it is removed during the copy", "primary=;", homeless, removeA, standbyAt(state.StandbyOffered))
	expect("it is removed after a recovery", "primary=c; standby=;", removeA, func(s *scene) { s.Home.Host = "c" })
	expect("a move starts", "standby=b; sync=on", taskRuns(state.TaskMove))
	expect("a move has stopped the primary", "standby=b; sync=;", taskRuns(state.TaskMove), vacant)
	expect("a recovery starts", "standby=b; sync=on", taskRuns(state.TaskRecover), loseB)
	expect("a recovery without the standby", "standby=b; sync=;", taskRuns(state.TaskRecover), vacant, loseB)
	expect("a recovery despite the standby", "standby=;", taskRuns(state.TaskRecover), vacant)
	expect("a restore", "standby=;", taskRuns(state.TaskRestore), vacant, loseB)
	expect("the key is removed in a promotion", "switch=promoting", promoting, keyRemoved)
	expect("the host is lost in a promotion", "switch=promoting", promoting, loseB)
	expect("the primary is lost in a switch", "switch=;", stopping, loseA)
	expect("the primary fails before a switch", "switch=;", preparing, primaryIs(state.Failed))

	expect = statetest.Rules(t, statetest.New, pairAfter(state.Drain{ID: "db-1.1"}))
	expect("the primary stops", "sync=; fenced=;")
	expect("a lost primary is drained", "sync=on", loseA)
	expect("it stops for a switch", "sync=on", stopping, primaryIs(state.Ready))

	expect = statetest.Rules(t, statetest.New, pairAfter(state.Drain{ID: "web-1.1"}))
	expect("another instance stops", "sync=on", primaryIs(state.Draining))
}

func TestRejectedDrainOfAFailedPrimaryKeepsTheStandbySynchronous(t *testing.T) {
	s := statetest.With(statetest.New, primaryIs(state.Failed))()
	c, err := s.Apply(state.Drain{ID: s.Primary.ID})
	if p, _ := c.Pairs.Get("db"); err == nil || !p.CanFailOver(c) {
		t.Errorf("got %+v and %v", p, err)
	}
}

func TestDirectorySourceIsTheInnermostWritableMount(t *testing.T) {
	s := statetest.New()
	s.DB.Container.Mounts = []state.Mount{
		{Type: "volume", Source: "inner", Target: "/data/pg"},
		{Type: "volume", Source: "outer", Target: "/data"},
		{Type: "volume", Source: "seed", Target: "/data/seed", ReadOnly: true},
	}
	for directory, want := range map[string]string{"/data/pg/15": "inner", "/data/other": "outer", "/data/seed": "", "/srv": ""} {
		if got := s.Build().Spec.DirectorySource("db", directory); got != want {
			t.Errorf("%s is on %q, want %q", directory, got, want)
		}
	}
}

func TestDataDoesNotMoveBehindAStandbysBack(t *testing.T) {
	recovery := state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Empty: true}
	expect := statetest.Rules(t, statetest.With(statetest.New, loseA), rejection(recovery))
	expect("a usable standby", "newer than its backups")
	expect("an incomplete standby", "", standbyAt(state.StandbyOffered))
	expect("a broken standby", "", brokenStandby)

	recovery.Host = "c"
	expect = statetest.Rules(t, statetest.With(statetest.New, loseA), rejection(recovery))
	expect("a lost standby", "", loseB)

	expect = statetest.Rules(t, statetest.New, rejection(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "c"}))
	expect("a move in a switch", "the switch of db is in progress", preparing)

	expect = statetest.Rules(t, statetest.New, rejection(state.RemoveHost{Name: "c", Force: true}))
	expect("an uninvolved host is removed in a promotion", "", promoting)
	expect("a former primary's host is removed", "", func(s *scene) { s.Pair.Switch.From = "c" })
}

func TestPairRecordsOnlyWhatHasHappened(t *testing.T) {
	events := func(c state.Cluster) string { return fmt.Sprint(c.Events.Len(), " events") }
	expect := statetest.Rules(t, statetest.New, resultOf(state.ScheduleMaintenance{}, events))
	expect("no standby to drop", "0 events", (*scene).NoStandby)
	expect("a standby to drop, but no switch to abandon", "1 events", keyRemoved)
}
