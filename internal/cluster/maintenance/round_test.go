package maintenance

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

// scene is a cluster with its hosts' reports.
type scene struct {
	*statetest.Scene
	facts   map[string]*problems.Facts
	pending map[string]string
	system  fakeSystem
}

func healthy() *scene {
	s := &scene{Scene: statetest.New(), facts: map[string]*problems.Facts{}, pending: map[string]string{}, system: fakeSystem{boot: "old"}}
	for _, name := range []string{"a", "b", "c"} {
		s.facts[name] = &problems.Facts{System: problems.System{Boot: "old"}}
	}
	return s
}

func (s *scene) view() problems.View {
	v := problems.View{Now: s.Time, Cluster: s.Build(), Host: "a", Connected: true, Pending: s.pending, Facts: map[string]problems.Facts{}}
	for name, f := range s.facts {
		v.Facts[name] = *f
	}
	return v
}

func at(phase state.MaintenancePhase) func(*scene) { return func(s *scene) { s.Maintain("c", phase) } }

func since(d time.Duration) func(*scene) { return func(s *scene) { s.Maintenance.Since = s.Ago(d) } }

func drainA(s *scene) { s.A.Draining = true }

func drainB(s *scene) { s.B.Draining = true }

func drainC(s *scene) { s.C.Draining = true }

func loseC(s *scene) { s.C.Lost = s.Time }

func emptyC(s *scene) { s.Web1.Host = "b" }

func preview(s *scene) { s.Preview() }

func pinWeb(s *scene) { s.Web.Placement.Constraints = []state.Constraint{{Value: "c"}} }

func onlyA(s *scene) {
	s.NoStandby()
	s.B = state.Host{}
	s.C = state.Host{}
	s.Web1.Host = "a"
}

// oneWebPerHost leaves no host for the instance on c.
func oneWebPerHost(s *scene) {
	s.Web.Placement.MaxPerHost = 1
	s.WebScale.Desired = 3
}

func describe(cmds []state.Command) string {
	var all []string
	for _, cmd := range cmds {
		switch cmd := cmd.(type) {
		case state.AdvanceMaintenance:
			all = append(all, cmp.Or(cmd.Error, "next phase"))
		case state.ReportBoot:
			all = append(all, fmt.Sprint("booted, works: ", cmd.Works))
		default:
			all = append(all, state.Kind(cmd))
		}
	}
	return strings.Join(all, ", ")
}

func decision(s *scene) string { return describe(Decide(s.view())) }

func TestMaintenanceStartsOnlyInAHealthyCluster(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) string { return Obstacle(s.view(), []string{"b"}) })
	stuck := func(s *scene) { s.facts["c"].Stalled = "no progress" }
	expect("healthy", "")
	expect("a daemon is stuck", "is stuck", stuck)
	expect("the daemon of a pool host is stuck", "", stuck, func(s *scene) { s.Pooled("c") })
	expect("a minor problem", "", func(s *scene) {
		s.facts["c"].Checks = []problems.Check{{Name: "path_mtu", Severity: state.SeverityWarning}}
	})
	expect("a preview is down", "", preview, func(s *scene) { s.Web1.Phase = state.Failed })
	expect("no report", "c has not reported", func(s *scene) { delete(s.facts, "c") })
	expect("a host is still drained for its reboot", "c is not back", func(s *scene) { s.C.AutoResume = true })
	expect("a host reboots", "c is not back", func(s *scene) { s.C.Reboot = s.Rebooting(0) })
	expect("a release", "being released", func(s *scene) { s.Rollout.Revision = 1 })
	expect("a canary", "canary", func(s *scene) { s.Canary.State = state.CanaryServing })
	expect("a rebuild", "rebuilt", func(s *scene) { s.Rebuild.Location = "s3://backups" })
	expect("no systemd", "cannot reboot", func(s *scene) { s.facts["b"].System.Boot = "" })
	expect("a full disk", "too full", func(s *scene) { s.facts["b"].Disk.Spare = new(int64(0)) })
	expect("free disk space", "", func(s *scene) { s.facts["b"].Disk.Spare = new(int64(1 << 40)) })
	expect("the other hosts are drained", "all hosts but b", drainA, drainC)
	expect("an asynchronous standby", "no standby", func(s *scene) { s.Async() })
	expect("an operator has drained the standby's host", "", drainB)
	expect("a reboot has drained the standby's host", "no standby", drainB, func(s *scene) { s.B.AutoResume = true })
	expect("the standby is on another drained host", "no standby", drainC, func(s *scene) { s.Pair.Standby.Host = "c" })
	expect("a drained standby and a broken link", "cannot reach db", drainB, func(s *scene) {
		s.facts["c"].Links = map[string]string{"db": "timeout"}
	})

	expect = statetest.Rules(t, healthy, func(s *scene) string { return Obstacle(s.view(), []string{"a"}) })
	expect("a single host", "", onlyA)
}

func TestLeaderEndsAPhaseOnlyWhenItIsSafe(t *testing.T) {
	expect := statetest.Rules(t, healthy, decision)
	longLost := func(s *scene) { s.C.Lost = s.Ago(silenceLimit) }
	expect("no round", "")
	expect("a healthy cluster", "next phase", at(state.MaintenanceWaiting))
	expect("healthy at the last moment", "next phase", at(state.MaintenanceWaiting), since(window))
	expect("the host was removed", "removed", at(state.MaintenanceWaiting), func(s *scene) { s.C = state.Host{} })
	expect("lost before its turn", "", at(state.MaintenanceWaiting), since(stepLimit), longLost)
	expect("a long update", "", at(state.MaintenanceUpdating), since(stepLimit), func(s *scene) { s.C.AutoResume = true })
	expect("an endless update", "after 1h", at(state.MaintenanceUpdating), since(updateLimit))
	expect("just lost in its update", "", at(state.MaintenanceUpdating), since(silenceLimit), loseC)
	expect("long lost in its update", "the host is lost", at(state.MaintenanceUpdating), since(silenceLimit), longLost)
	expect("lost in its reboot", "", at(state.MaintenanceRebooting), since(silenceLimit), longLost)
	expect("an endless reboot", "has not returned", at(state.MaintenanceRebooting), since(plan.RebootLimit))

	expect = statetest.Rules(t, statetest.With(healthy, at(state.MaintenanceDraining), drainC), decision)
	expect("an instance is left", "")
	expect("an instance is left for too long", "still runs", since(stepLimit))
	expect("the TTL extends the limit", "", since(stepLimit), func(s *scene) { s.Spec.PublicAddress = &state.PublicAddress{TTL: time.Hour} })
	expect("drained", "next phase", emptyC)
	expect("drained and lost", "is lost", emptyC, loseC, since(stepLimit))
	expect("another daemon is stuck", "", emptyC, func(s *scene) { s.facts["a"].Stalled = "no progress" })
	expect("its own daemon is stuck", "next phase", emptyC, func(s *scene) { s.facts["c"].Stalled = "no progress" })
	expect("another gateway is down", "next phase", emptyC, func(s *scene) { s.facts["a"].Links = map[string]string{"": "timeout"} })
	expect("a standby is not ready", "next phase", emptyC, func(s *scene) { s.Async() })
	expect("a paused release", "next phase", emptyC, func(s *scene) { s.Rollout = state.Rollout{Revision: 1, Paused: true} })
	expect("an instance cannot move", "drain", oneWebPerHost)
	expect("an instance cannot move after the update", "next phase", oneWebPerHost, at(state.MaintenanceUpdated))
}

func TestRoundContinuesOnlyOnceTheHostWorksAgain(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, at(state.MaintenanceChecking)), decision)
	drained := func(s *scene) { s.C.AutoResume = true }
	slow := func(s *scene) { s.C.Reboot = state.Reboot{Began: s.Ago(time.Hour), Ended: s.Time} }
	expect("it works", "next phase", since(silenceLimit))
	expect("it has just returned", "", since(time.Second))
	expect("it does not work yet", "", drained)
	expect("it does not work for too long", "does not work", drained, since(silenceLimit))
	expect("the reboot was slow", "the reboot took", slow)
	expect("an earlier reboot was slow", "next phase", slow, at(state.MaintenanceWaiting))

	expect = statetest.Rules(t, statetest.With(healthy, func(s *scene) { s.Archive("c") }), func(s *scene) string {
		return staleArchive(s.Build(), s.Ago(time.Minute))
	})
	behind := func(s *scene) { s.Chain.Copies[0].Until = s.Ago(time.Hour) }
	expect("the archive is current", "")
	expect("the archive is behind", "catching up", behind)
	expect("the chain is closed", "catching up", func(s *scene) { s.Chain.Closed = s.Time })
	expect("the archive is no longer requested", "", behind, func(s *scene) { s.DB.Backup = nil })
	expect("the database is stopped", "", behind, func(s *scene) { s.Primary = state.Instance{} })
}

func TestScheduledRoundStartsOnlyInItsWindow(t *testing.T) {
	due := func(s *scene) {
		s.Spec.Maintenance = &state.MaintenanceSettings{Schedule: "0 3 * * *"}
		s.Maintenance = state.Maintenance{Schedule: "0 3 * * *", Next: s.Time}
	}
	expect := statetest.Rules(t, statetest.With(healthy, due), func(s *scene) string {
		return fmt.Sprint(strings.Contains(describe(schedule(s.view())), state.Kind(state.StartMaintenance{})))
	})
	expect("due", "true")
	expect("early", "false", func(s *scene) { s.Maintenance.Next = s.Time.Add(time.Second) })
	expect("late", "false", func(s *scene) { s.Maintenance.Next = s.Ago(window) })
	expect("the schedule was removed", "false", func(s *scene) { s.Spec.Maintenance = nil })
	expect("a round is in progress", "false", func(s *scene) { s.Maintenance.Phase = state.MaintenanceWaiting })
}

func TestSurplusStopsOnlyIfAnotherHostServes(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, drainC, oneWebPerHost), func(s *scene) string {
		return describe(stopSurplus(s.Build(), s.C))
	})
	site := func(s *scene) { s.Web.Ingress = &lbconfig.Ingress{} }
	unrouted := func(s *scene) { s.Web2.PhaseIndex = s.Index }
	second := func(s *scene) {
		i := s.Ready("web", 3, "c")
		i.Owner = "proxy-1.1"
		s.Instances = s.Instances.Put(i.ID, i)
	}
	expect("another instance serves", "drain")
	expect("the other instance starts", "", func(s *scene) { s.Web2.Phase = state.Starting })
	expect("the other instance is unhealthy", "", func(s *scene) { s.Web2.Unhealthy = "timeout" })
	expect("the other instance is routed", "drain", site)
	expect("the other instance is not routed yet", "", site, unrouted)
	expect("the service needs no route", "drain", unrouted)
	expect("the host is not drained", "", func(s *scene) { s.C.Draining = false })
	expect("the instance can move", "", func(s *scene) { s.WebScale.Desired = 2 })
	expect("a sidecar and a stopping instance", "", second, func(s *scene) { s.Web1.Phase = state.Draining })
	expect("a sidecar and a canary", "", second, func(s *scene) { s.Web1.Role = state.RoleCanary })
}

func TestRoundWaitsForAnInstanceOnTheHost(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, at(state.MaintenanceChecking)), decision)
	failures := func(count int, host string, age time.Duration) func(*scene) {
		return func(s *scene) {
			s.Failures = s.Failures.Put("web", state.FailureStreak{Service: "web", Count: count, Host: host, Last: s.Ago(age), Reason: "exit 1"})
		}
	}
	expect("an instance is ready", "next phase")
	expect("it may be about to exit", "", func(s *scene) { s.Web1.PhaseAt = s.Time })
	expect("the host is empty", "", emptyC)
	expect("it stays empty", "no instance has become ready on c", emptyC, since(stepLimit))
	expect("two attempts have failed", "", emptyC, failures(2, "c", 0))
	expect("three attempts have failed", "web failed 3 times in a row: exit 1", emptyC, failures(3, "c", 0))
	expect("failures on another host", "", emptyC, failures(3, "a", 0))
	expect("failures before the reboot", "", emptyC, failures(3, "c", time.Hour))
	expect("an operator has drained the host", "next phase", emptyC, drainC)
	expect("a move would interrupt the service", "next phase", emptyC, func(s *scene) { s.Web.Update.StopFirst = true })
	untried := func(s *scene) { s.facts["c"].System.Untried = true }
	expect("an instance needs no test container", "next phase", untried)
	expect("no test container has run instead", "", emptyC, untried, func(s *scene) { s.Web.Update.StopFirst = true })
	expect("nothing fits", "next phase", emptyC, func(s *scene) { s.Web.Container.Resources.MemoryReservation = s.C.Memory + 1 })
}

func TestHostsWithDataThatCannotMoveComeLast(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) string { return fmt.Sprint(Order(s.Build(), nil)) })
	expect("the database can be switched", "[b a c]")
	expect("the database has no standby", "[b c a]", func(s *scene) { s.NoStandby() })
}
