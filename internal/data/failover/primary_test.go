package failover_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is what one host observes, and what it remembers.
type scene struct {
	*statetest.Scene
	host, cloneError string
	server           failover.Server
	machine          failover.Machine
}

const walEnd = 1 << 30

// onPrimary returns the host of an idle primary whose standby is synchronous.
func onPrimary() *scene {
	s := &scene{Scene: statetest.New(), host: "a"}
	name := failover.Name(1)
	s.server = failover.Server{Instance: s.Primary.ID,
		Version: 150000, System: "1", User: "postgres", Directory: "/data", Position: walEnd,
		WaitsFor: name, Commit: "on", MaxWAL: 1 << 30, Unlimited: true, Sessions: []string{failover.LeaseName(s.Pair)},
		Slots:   postgres.Slots{{Name: name, Active: true}},
		Senders: []postgres.Sender{{Name: name, Streaming: true, Sync: true, Flushed: walEnd, Replayed: walEnd}}}
	return s
}

func (s *scene) next() failover.Action {
	return s.machine.Next(failover.Input{Cluster: s.Build(), Service: "db", Host: s.host, Server: s.server, Now: s.Time, CloneError: s.cloneError})
}

func action(s *scene) string {
	a := s.next()
	if a.Kind == failover.Propose {
		return fmt.Sprintf("%s: %s", a.Step.Step, a.Step.Reason)
	}
	return strings.TrimSpace(fmt.Sprint(a.Kind, " ", a.Name))
}

// after lets the host take a turn, and then lets time pass.
func after(d time.Duration) func(*scene) {
	return func(s *scene) {
		s.machine.Done(s.next())
		s.Time = s.Time.Add(d)
	}
}

func switching(phase state.SwitchPhase) func(*scene) { return func(s *scene) { s.Switch(phase) } }

func unreachable(s *scene) { s.server = failover.Server{Error: "timeout"} }

func disconnected(s *scene) { s.server.Senders = nil }

func write(s *scene) { s.server.Position += 100 }

func bulkWrite(s *scene) { s.server.Position += 1 << 30 }

func flush(s *scene) { s.server.Senders[0].Flushed = s.server.Position }

func unleased(s *scene) { s.server.Sessions = nil }

func primaryStarts(s *scene) { s.Primary.Phase = state.Starting }

func standbyStarts(s *scene) { s.Standby.Phase = state.Starting }

func standbyStops(s *scene) { s.Standby.Phase = state.Draining }

func thirdHostLost(s *scene) { s.C.Lost = s.Time }

func released(s *scene) {
	s.Async()
	s.server.WaitsFor = ""
}

func assigned(s *scene) {
	released(s)
	disconnected(s)
	s.NoStandby()
	s.Pair.Standby = state.Standby{Host: "b", Stage: state.StandbyAssigned}
}

func TestPrimaryIsFencedOnlyWithALeaseAndAllCommitsOnTheStandby(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, func(s *scene) { s.Pair.Fenced = "an earlier instance" }), action)
	expect("a new instance", "checkpoint")
	expect("after the checkpoint", "synced:", after(0))
	expect("it is fenced already", "", func(s *scene) { s.Pair.Fenced = s.Primary.ID })
	expect("no lease", "", after(0), unleased)
	expect("the lease of an earlier join", "", after(0), func(s *scene) { s.Pair.Joined++ })
	expect("PostgreSQL does not wait yet", "", after(0), func(s *scene) { s.server.Senders[0].Sync = false })
	expect("the standby lacks a commit", "", after(0), write)
}

func TestCommitsStopWaitingForAStandbyThatProtectsNothing(t *testing.T) {
	expect := statetest.Rules(t, onPrimary, action)
	expect("idle", "", after(time.Minute))
	expect("busy", "", after(time.Minute), write, flush, write)
	expect("remote_apply", "", func(s *scene) { s.server.Commit = "remote_apply" })
	expect("asynchronous commits", "leave: synchronous_commit is off", func(s *scene) { s.server.Commit = "off" })
	expect("a pinned setting", "leave: the database sets its own", func(s *scene) { s.server.Pinned = true })
	expect("the user's standby", "leave: the database sets its own", func(s *scene) { s.server.WaitsFor = "mine" })
	expect("a cleared setting", "leave: synchronous_standby_names was changed", func(s *scene) { s.server.WaitsFor = "" })
	expect("no lease", "leave: the container that keeps", unleased, after(time.Minute))
	expect("the standby stops", "leave: the standby has stopped", standbyStops)
	expect("a short interruption", "", disconnected, after(3*time.Second))
	expect("the standby is silent", "leave: the standby has not responded", disconnected, after(time.Minute))
	expect("no host to spare", "leave: the cluster would have no quorum", thirdHostLost)
	expect("the state rules out a failover", "release", func(s *scene) { s.Async() })
	expect("the primary is unreachable", "error: cannot query", unreachable, after(time.Minute))
	expect("the primary starts slowly", "", primaryStarts, unreachable, after(time.Minute))
	expect("the primary is in recovery", "error: the primary is itself", func(s *scene) { s.server.Recovery = true })

	expect = statetest.Rules(t, statetest.With(onPrimary, func(s *scene) { s.Async() }), action)
	expect("the instance has failed", "", func(s *scene) { s.Primary.Phase = state.Failed })
	expect("it has no container", "", func(s *scene) { s.Primary.Container = "" })
	expect("it is on another host", "", func(s *scene) { s.Primary.Host = "c" })
}

func TestCommitsWaitOnlyForAStandbyThatHasCaughtUp(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, released), action)
	expect("caught up", "join:")
	expect("a switch", "", switching(state.SwitchPreparing), after(0), write)
	expect("no host to spare", "", thirdHostLost)
	expect("asynchronous commits", "error: synchronous_commit", func(s *scene) { s.server.Commit = "off" })
	expect("WAL from before the start is not replayed", "", func(s *scene) { s.server.Senders[0].Replayed-- })
	expect("no progress", "", after(time.Second), write)
	expect("not streaming", "", func(s *scene) { s.server.Senders[0].Streaming = false })
	expect("far behind", "", after(0), bulkWrite)
	expect("the primary starts", "", primaryStarts)

	expect = statetest.Rules(t, onPrimary, action)
	expect("it has just been given up", "", func(s *scene) { s.server.WaitsFor = "" }, after(time.Second), released)
	expect("it connects for the first time", "", released, disconnected, func(s *scene) { s.Pair.Standby.Streaming = false })
}

func TestPrimaryStopsForASwitchOnlyIfThatWillBeQuick(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, switching(state.SwitchPreparing)), action)
	expect("at first", "checkpoint")
	expect("after the checkpoint", "stop:", after(0))
	expect("an asynchronous standby", "stop:", released, after(0))
	expect("the primary is not fenced yet", "", after(0), unleased, func(s *scene) { s.Pair.Fenced = "" })
	expect("the checkpoint is not replayed", "", after(0), write, flush)
	expect("much is written after the checkpoint", "", after(0), after(0), bulkWrite, flush)
	expect("it never catches up", "abort: the standby did not catch up", after(time.Hour), write, flush)
	expect("the standby is unfit", "abort: the standby cannot take over", released, func(s *scene) { s.Pair.Standby.Unfit = "paused" })
	expect("the standby is silent", "abort: the standby does not respond", released, disconnected, after(time.Minute), func(s *scene) {
		s.Pair.Standby.Streaming = false
	})
	expect("the primary is unreachable", "abort: cannot query", unreachable, after(time.Minute))
}

func TestPrimaryOffersOnlyDataThatCanBeCloned(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, assigned), action)
	expect("it has a slot", "offer:")
	expect("its slot is lost", "drop slot", func(s *scene) { s.server.Slots[0].Lost = true })
	expect("it starts", "", primaryStarts, func(s *scene) { s.server.Slots = nil })
	expect("it is outdated", "", func(s *scene) { s.DB.Hash = "2" })
	expect("an old version", "13 or later", func(s *scene) { s.server.Version = 120000 })
	expect("tablespaces", "tablespaces", func(s *scene) { s.server.Tablespaces = true })
	expect("no volume", "not on a volume", func(s *scene) { s.server.Directory = "/var/lib/postgresql" })
	expect("a nested volume", "another writable mount", func(s *scene) {
		s.DB.Container.Mounts = append(s.DB.Container.Mounts, state.Mount{Type: "volume", Source: "wal", Target: "/data/pg_wal"})
	})
	expect("an odd user", "superuser's name", func(s *scene) { s.server.User = "the owner" })
}

func TestPrimaryDropsOnlySlotsThatEndangerItsDisk(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, func(s *scene) { s.server.Unlimited = false }), action)
	behind := func(s *scene) { s.server.Slots[0].Retained = 10 << 30 }
	away := func(s *scene) { s.server.Slots[0].Active = false }
	roomy := func(s *scene) { s.server.WALSpace = 100 << 30 }
	lost := func(s *scene) {
		released(s)
		s.B.Lost = s.Time
	}
	expect("the user's slot", "", func(s *scene) { s.server.Slots = append(s.server.Slots, postgres.Slot{Name: "mine"}) })
	expect("an earlier standby's slot", "drop slot", func(s *scene) {
		s.server.Slots = append(s.server.Slots, postgres.Slot{Name: failover.Name(0)})
	})
	expect("the WAL is gone", "drop:", func(s *scene) { s.server.Slots[0].Lost = true })
	expect("behind, but connected", "", behind)
	expect("away, with unknown space", "drop slot", behind, away)
	expect("away during its copy", "drop slot", behind, away, func(s *scene) { s.Pair.Standby.Stage = state.StandbyOffered })
	expect("away and failing", "drop slot", behind, away, roomy, func(s *scene) { s.Pair.Failures = 1 })
	expect("away for a drain", "", behind, away, roomy, lost, func(s *scene) { s.B.Draining = true })
	expect("away for a reboot", "", behind, away, roomy, lost, func(s *scene) { s.B.Reboot = s.Rebooting(0) })

	expect = statetest.Rules(t, onPrimary, action)
	expect("no limit yet", "limit slots", roomy)
	expect("it has just been set", "", roomy, after(time.Second))
	expect("it fits", "", roomy, func(s *scene) { s.server.SlotLimit = s.server.StandbyRetention(100 << 30) })
	expect("the disk has filled", "limit slots", roomy, func(s *scene) { s.server.SlotLimit = s.server.StandbyRetention(500 << 30) })
	expect("a continuous backup", "", roomy, func(s *scene) { s.Archive("c") })
	expect("the user has a slot", "", roomy, func(s *scene) { s.server.Slots = append(s.server.Slots, postgres.Slot{Name: "mine"}) })
	expect("the key is removed, but the standby remains", "", func(s *scene) { s.DB.Database.Standby = false })
	expect("the key is set, but no standby exists", "", assigned, func(s *scene) {
		s.NoStandby()
		s.server.Slots = nil
	})
}

func TestLimitsAreLoweredOnlyAfterTheStandbyHasReplayed(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(onPrimary, func(s *scene) { s.Pair.Limits.Connections = 200 }), action)
	expect("replayed", "limits:")
	expect("not replayed", "", func(s *scene) { s.server.Senders[0].Replayed-- })
	expect("no standby", "limits:", assigned, func(s *scene) {
		s.NoStandby()
		s.server.Slots = nil
	})
}

func TestReportsDoNotFloodTheRaftLog(t *testing.T) {
	expect := statetest.Rules(t, onPrimary, action)
	lag := func(s *scene) { s.server.Senders[0].LagSeconds = 30 }
	expect("a new lag", "report:", lag, write)
	expect("it has just been reported", "", lag, write, after(time.Second))
	expect("the lag of an idle standby", "", lag)

	expect = statetest.Rules(t, statetest.With(onPrimary, func(s *scene) { s.server.Recovery = true }), action)
	other := func(s *scene) { s.Pair.Error = "another error" }
	expect("the error is recorded", "", func(s *scene) { s.Pair.Error = "the primary is itself a standby" })
	expect("the proposal was lost", "error:", after(time.Second))
	expect("the error has just been replaced", "", after(time.Second), other)
	expect("the error was replaced long ago", "error:", after(time.Minute), other)
}

func TestAsynchronousPrimaryNeedsNoLease(t *testing.T) {
	if name := failover.LeaseName(state.Pair{Joined: 5}); name != "" {
		t.Errorf("got the lease %q", name)
	}
}

// The reset precedes the rules that release commits, so it must not take every turn.
func TestSlotLimitIsResetOnceAMinute(t *testing.T) {
	limited := func(s *scene) {
		s.server.Unlimited = false
		s.server.SlotLimit = s.server.StandbyRetention(500 << 30)
		s.server.WALSpace = 100 << 30
	}
	expect := statetest.Rules(t, statetest.With(onPrimary, limited), action)
	usersSlot := func(s *scene) { s.server.Slots = append(s.server.Slots, postgres.Slot{Name: "mine"}) }
	expect("it has just been set", "limit slots", after(time.Second), usersSlot)
	expect("a reset has just failed", "", usersSlot, after(time.Second))
	expect("a reset failed a minute ago", "limit slots", usersSlot, after(time.Minute))
}
