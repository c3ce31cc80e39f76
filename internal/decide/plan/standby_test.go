package plan

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is a cluster with the leader's observations.
type scene struct {
	*statetest.Scene
	view View
}

func healthyScene() *scene { return &scene{Scene: statetest.New()} }

func (s *scene) round() *round {
	s.view.Now = s.Time
	s.view.Cluster = s.Build()
	r := newRound(s.view)
	r.free = RoomsOf(r.Cluster)
	r.NextPreviewHistory.limits = map[string]previewLimit{}
	return r
}

// stepsOf describes the steps that a part of the planner takes for the database.
func stepsOf(part func(*round, state.Service)) func(*scene) string {
	return func(s *scene) (steps string) {
		r := s.round()
		part(r, s.DB)
		for _, step := range r.Steps {
			steps += fmt.Sprintf("%T%+[1]v ", step.Command)
		}
		return steps
	}
}

func drainA(s *scene) { s.A.Draining = true }

func drainB(s *scene) { s.B.Draining = true }

func loseA(s *scene) { s.A.Lost = s.Time }

func loseB(s *scene) { s.B.Lost = s.Time }

func standbyGone(s *scene) { s.Standby = state.Instance{} }

func standbyCopies(s *scene) { s.Pair.Standby.Stage = state.StandbyOffered }

func primaryStarts(s *scene) { s.Primary.Phase = state.Starting }

func switchPrepares(s *scene) { s.Switch(state.SwitchPreparing) }

func switchPromotes(s *scene) { s.Switch(state.SwitchPromoting) }

func backingOff(s *scene) { s.Pair.Retry = s.Time.Add(time.Minute) }

func databaseStopped(s *scene) { s.DBScale.Rest = &state.Rest{By: "an operator"} }

func primaryUpdated(s *scene) {
	s.DB.Hash = "2"
	s.Primary.Revision = "2"
}

// databaseRelease starts a release that changes the database.
func databaseRelease(s *scene) {
	s.Releases = s.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: s.Build().Spec})
	s.Rollout = state.Rollout{Revision: 2, Good: 1, Services: []string{"db"}, Ran: map[string]string{"db": "1"}}
	s.Spec.Revision = 2
	s.DB.Hash = "2"
}

func TestDrainSwitchesAPrimaryOnlyIfThatIsSafe(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthyScene, drainA), stepsOf((*round).leaveDrainingHost))
	cutOff := func(s *scene) { s.view.BrokenLinks = map[string]map[string]string{"c": {"db-ro": "timeout"}} }
	failed := func(s *scene) { s.Pair.Switch.Error = "too slow" }
	recent := func(s *scene) { s.Pair.Switch.Since = s.Time }
	archived := func(s *scene) { s.Archive("c") }
	fresh := func(s *scene) { s.Standby.PhaseAt = s.Time }
	expect("a drain", "SwitchPrimary")
	expect("no drain", "", func(s *scene) { s.A.Draining = false })
	expect("both hosts are drained", "", drainB)
	expect("the primary starts", "", primaryStarts)
	expect("a release", "", databaseRelease)
	expect("a migration among older hosts", "", func(s *scene) {
		s.Migrate()
		s.C.Format = stateformat.DataFacts - 1
	})
	expect("clients cannot reach the standby", "", cutOff)
	expect("they reach neither server", "SwitchPrimary", cutOff, func(s *scene) { s.view.BrokenLinks["c"]["db"] = "timeout" })
	expect("their host is lost", "SwitchPrimary", cutOff, func(s *scene) { s.C.Lost = s.Time })
	expect("a switch has just failed", "", failed, recent)
	expect("a switch failed long ago", "SwitchPrimary", failed)
	expect("a switch has just succeeded", "SwitchPrimary", recent)
	expect("the standby lacks the archive's slot", "", archived, fresh)
	expect("the standby has the archive's slot", "SwitchPrimary", archived)
	expect("a new standby without an archive", "SwitchPrimary", fresh)

	expect = statetest.Rules(t, healthyScene, func(s *scene) string { return SwitchCutsOff(s.Build(), "db", s.view.BrokenLinks) })
	expect("the primary is down anyway", "", cutOff, primaryStarts)
	expect("the primary is lost anyway", "", cutOff, loseA)
}

func TestStandbyIsRebuiltOnlyIfItWillNotReturn(t *testing.T) {
	expect := statetest.Rules(t, healthyScene, stepsOf((*round).assignStandby))
	longLost := func(s *scene) { s.B.Lost = s.Ago(standbyGrace) }
	reboot := func(s *scene) { s.B.Reboot = s.Rebooting(standbyGrace) }
	former := func(s *scene) { s.Pair.Standby.Checkpoint = 100 }
	recent := func(s *scene) { s.Pair.Standby.Since = s.Time }
	broken := func(s *scene) {
		s.Pair.Failures = 5
		s.Pair.Error = "it crashes"
	}
	expect("it works", "")
	expect("just lost", "", loseB)
	expect("long lost", "Host:c Why:its host b is lost", longLost)
	expect("lost in a reboot", "", longLost, reboot)
	expect("drained", "being drained", drainB)
	expect("drained for a reboot", "", drainB, reboot)
	expect("an operator also drains the primary", "being drained", drainB, reboot, drainA)
	expect("the primary also reboots", "", drainB, reboot, drainA, func(s *scene) { s.A.AutoResume = true })
	expect("a former primary is being converted", "", drainB, former, standbyCopies, recent)
	expect("the conversion is overdue", "being drained", drainB, former, standbyCopies)
	expect("the conversion is done", "being drained", drainB, former, recent)
	expect("a new copy is drained", "being drained", drainB, standbyCopies, recent)
	expect("a constraint", "does not meet", func(s *scene) { s.DB.Placement.Constraints = []state.Constraint{{Not: true, Value: "b"}} })
	expect("another architecture", "architecture", func(s *scene) {
		s.A.Platform = "linux/amd64"
		s.B.Platform = "linux/arm64"
	})
	expect("broken", "it crashes", broken)
	expect("broken after a reboot", "it crashes", broken, func(s *scene) { s.B.Reboot.Ended = s.Time })
	expect("a broken former primary", "it crashes", broken, former, standbyCopies, recent)
	expect("broken, and the free host receives the WAL", "Host:c", broken, func(s *scene) { s.Archive("c") })
	expect("broken in a release", "", broken, databaseRelease, primaryUpdated)
	expect("the primary is outdated", "", longLost, databaseRelease)
	expect("a backoff", "", longLost, backingOff)
	expect("the free host has no gateway", "", longLost, func(s *scene) { s.C.Peer = "" })
	expect("the free host has another architecture", "", longLost, func(s *scene) {
		s.A.Platform = "linux/amd64"
		s.C.Platform = "linux/arm64"
	})
	expect("the primary's host is preferred", "Host:c", longLost, func(s *scene) { s.view.SpareDisk = map[string]int64{"c": 0} })

	full := func(s *scene) { s.view.SpareDisk = map[string]int64{"b": 0} }
	reported := func(s *scene) { s.Pair.Error = "cannot copy on b: no space" }
	expect("the copy does not fit", "lacks the disk space", standbyCopies, full, reported)
	expect("it fits nowhere", "", standbyCopies, full, reported, func(s *scene) { s.view.SpareDisk["c"] = 0 })
	expect("it fits nowhere, and its host is lost", "Host:c", standbyCopies, full, reported, longLost, func(s *scene) {
		s.view.SpareDisk["c"] = 0
	})
	expect("the copy has not failed", "", standbyCopies, full)
	expect("the disk is not full", "", standbyCopies, reported)
	expect("the copy is complete", "", full, reported)
}

func TestStandbyRunsWheneverItMayBeNeeded(t *testing.T) {
	expect := statetest.Rules(t, healthyScene, stepsOf(func(r *round, s state.Service) { r.runStandby(s, r.Cluster.Rollout.Revision == 0) }))
	noMemory := func(s *scene) { s.DB.Container.Resources.MemoryLimit = 16 << 30 }
	lent := func(s *scene) {
		s.DB.Container.Resources.MemoryLimit = 6 << 30
		s.Web.Container.Resources.MemoryLimit = 6 << 30
		s.Preview()
		s.Web1.Host = "b"
		s.Web1.Phase = state.Draining
	}
	lowered := func(s *scene) { s.Pair.Standby.Limits.Connections = 200 }
	expect("no instance", "PlaceStandby", standbyGone)
	expect("a backoff", "", standbyGone, backingOff)
	expect("a backoff among older hosts", "", standbyGone, backingOff, func(s *scene) { s.Pair.Standby.Revision = "" })
	expect("a new definition ends the backoff", "PlaceStandby", standbyGone, backingOff, databaseRelease)
	expect("no memory", "", standbyGone, noMemory)
	expect("no memory in a promotion", "PlaceStandby", standbyGone, noMemory, switchPromotes)
	expect("a preview has the memory", "", standbyGone, lent)
	expect("a preview has the memory during the copy", "", standbyGone, standbyCopies, lent, func(s *scene) { s.Web1.Phase = state.Ready })
	expect("its host is unknown", "", standbyGone, func(s *scene) { s.B = state.Host{} })
	expect("a preview has the memory in a promotion", "PlaceStandby", standbyGone, lent, switchPromotes)
	expect("stopped", "", standbyGone, databaseStopped)
	expect("drained", "being drained", drainB)
	expect("drained in a switch", "", drainB, switchPrepares)
	expect("drained while the primary is lost", "", drainB, loseA)
	expect("drained while the primary stops", "", drainB, func(s *scene) { s.Primary.Phase = state.Draining })
	expect("the primary has yet to stop", "", databaseStopped)
	expect("the primary has stopped", "db is stopped", databaseStopped, func(s *scene) { s.Primary = state.Instance{} })
	expect("stopped while the primary is lost", "db is stopped", databaseStopped, loseA)
	expect("a proven definition", "definition changed", primaryUpdated)
	expect("an unproven definition", "", databaseRelease, primaryUpdated)
	expect("outdated before its start", "definition changed", databaseRelease, func(s *scene) { s.Standby.Phase = state.Assigned })
	expect("outdated like the primary", "", func(s *scene) { s.DB.Hash = "2" })
	expect("outdated in a switch", "", primaryUpdated, switchPrepares)
	expect("outdated while the primary starts", "", primaryUpdated, primaryStarts)
	expect("lower limits", "lowered a limit", lowered)
	expect("lower limits in a backoff", "lowered a limit", lowered, backingOff)
	expect("lower limits in a switch", "", lowered, switchPrepares)
	expect("lower limits while the primary is lost", "", lowered, loseA)
}

func TestStandbyGetsNoDefinitionThatAReleaseHoldsBack(t *testing.T) {
	at := func(stage state.Stage) func(*scene) string {
		return stepsOf(func(r *round, s state.Service) {
			r.stages[s.Name] = stage
			r.standby(s)
		})
	}
	expect := statetest.Rules(t, statetest.With(healthyScene, standbyGone), at(state.StageDependencies))
	expect("held back", "Revision:1", databaseRelease)
	expect("no earlier definition", "Revision:2", databaseRelease, func(s *scene) { s.Rollout.Good = 0 })
	expect("a promotion without the key", "PlaceStandby", switchPromotes, func(s *scene) { s.DB.Database.Standby = false })

	expect = statetest.Rules(t, statetest.With(healthyScene, standbyGone), at(state.StageReplacement))
	expect("being replaced", "Revision:2", databaseRelease)
}

func TestReleaseWaitsOnlyForAStandbyThatIsReturning(t *testing.T) {
	restarted := statetest.With(healthyScene, func(s *scene) { s.Standby.PhaseAt = s.Time })
	expect := statetest.Rules(t, restarted, func(s *scene) string { return fmt.Sprint(s.round().awaitsStandby(s.DB)) })
	async := func(s *scene) { s.Async() }
	expect("it can take over", "false")
	expect("it starts", "true", func(s *scene) { s.Standby.Phase = state.Starting })
	expect("it is disconnected", "true", func(s *scene) { s.Pair.Standby.Streaming = false })
	expect("the primary is not fenced", "true", func(s *scene) { s.Pair.Fenced = "" })
	expect("two hosts", "false", async, func(s *scene) { s.C = state.Host{} })
	expect("it is overdue", "false", async, func(s *scene) { s.Standby.PhaseAt = s.Ago(standbyPatience) })
	expect("it has no data", "false", async, standbyCopies)
	expect("it is lost", "false", loseB, func(s *scene) { s.Pair.Standby.Streaming = false })
	expect("it has failed", "false", async, func(s *scene) { s.Pair.Failures = 1 })
	expect("a switch", "false", async, switchPrepares)
	expect("it is drained", "false", async, drainB)
}

func TestNamesOfAPairLeadToCurrentData(t *testing.T) {
	expect := statetest.Rules(t, healthyScene, func(s *scene) string {
		links := linksOfPair(s.Build(), s.DB, "c")
		return fmt.Sprintf("writers=%d readers=%d held=%t", len(links[0].Instances), len(links[1].Instances), links[0].Held)
	})
	apart := func(s *scene) { s.Pair.Standby.Streaming = false }
	expect("healthy", "writers=1 readers=2 held=false")
	expect("the standby is disconnected", "readers=1", apart)
	expect("the standby starts", "readers=1", func(s *scene) { s.Standby.Phase = state.Starting })
	expect("a promotion", "writers=0 readers=1 held=true", apart, switchPromotes)
	expect("a switch after a failure", "held=true", func(s *scene) {
		s.Switch(state.SwitchStopping)
		s.Failures = s.Failures.Put("db", state.FailureStreak{})
	})

	expect = statetest.Rules(t, healthyScene, func(s *scene) string {
		links := map[string][]Link{}
		pairLinks(s.Build(), links)
		return fmt.Sprint(slices.Sorted(maps.Keys(links)))
	})
	client := func(s *scene) {
		s.DB.Container.Networks = []state.Attachment{{Network: "shop_default", Aliases: []string{"db"}}}
		s.Web.Container.Networks = []state.Attachment{{Network: "shop_default", Aliases: []string{"web"}}}
	}
	expect("no instances", "[a b]", standbyGone, func(s *scene) { s.Primary = state.Instance{} })
	expect("a client on c", "[a b c]", client)
	expect("an instance on c", "[a b c]", func(s *scene) { s.Primary.Host = "c" })
	expect("a host without peers", "[a]", func(s *scene) { s.B.Peer = "" })
}
