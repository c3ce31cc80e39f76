package maintenance

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func drainedFor(d time.Duration) func(*scene) { return func(s *scene) { s.C.DrainedAt = s.Ago(d) } }

func TestOnlyAPlannedOutageIsExpected(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) string { return fmt.Sprint(plan.MayBeDown(s.Build(), s.C, s.Time)) })
	expect("lost", "false", loseC)
	expect("draining", "false", at(state.MaintenanceDraining))
	expect("updating", "true", at(state.MaintenanceUpdating))
	expect("rebooting", "true", announced)
	expect("rebooting for too long", "false", func(s *scene) { s.C.Reboot = s.Rebooting(plan.RebootLimit) })
	expect("just rebooted", "true", func(s *scene) { s.C.Reboot.Ended = s.Time })
	expect("rebooted long ago", "false", func(s *scene) { s.C.Reboot.Ended = s.Ago(time.Hour) })
	expect("lost after an operator's drain", "true", drainedFor(time.Minute), loseC)
	expect("lost after a round's drain", "false", drainedFor(time.Minute), loseC, func(s *scene) { s.C.AutoResume = true })
	expect("lost long after a drain", "false", drainedFor(time.Hour), loseC)
	expect("drained and just rebooted", "true", drainedFor(time.Minute), func(s *scene) { s.C.Reboot.Ended = s.Time })
}

func TestHostKeepsItsStandbysOnlyForAShortAbsence(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) string { return fmt.Sprint(plan.IsShortAbsence(s.Build(), s.C, s.Time)) })
	rebooted := func(s *scene) { s.C.Reboot.Ended = s.Ago(5 * time.Minute) }
	expect("its turn in a round", "true", at(state.MaintenanceDraining))
	expect("before its turn", "false", at(state.MaintenanceWaiting))
	expect("the round has stopped", "false", at(""))
	expect("rebooting", "true", announced)
	expect("just drained", "true", drainedFor(time.Minute))
	expect("just drained before its turn", "true", drainedFor(time.Minute), at(state.MaintenanceWaiting))
	expect("just drained in another host's turn", "false", drainedFor(time.Minute), func(s *scene) {
		s.Maintain("b", state.MaintenanceDraining)
	})
	expect("drained and long lost", "false", drainedFor(20*time.Minute), func(s *scene) { s.C.Lost = s.Ago(plan.RebootLimit) })
	expect("long drained", "false", drainedFor(time.Hour))
	expect("long drained and rebooted", "true", drainedFor(time.Hour), rebooted)
	expect("permanently drained and rebooted", "false", drainC, rebooted)
}

func TestWhatBindsAServiceToItsHost(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) string { return plan.AbsenceBinds(s.Build(), s.DB, "a") })
	alone := func(s *scene) { s.NoStandby() }
	expect("a standby", "")
	expect("no standby yet", "its data is on a", alone)
	expect("the standby is no longer requested", "its data is on a", func(s *scene) { s.DB.Database.Standby = false })
	expect("the data is elsewhere", "", alone, func(s *scene) { s.Home.Host = "b" })
	expect("a pool host", "", alone, func(s *scene) { s.Pooled("a") })
	expect("a job", "", alone, func(s *scene) { s.DB.Job = &state.Job{} })
	expect("it must leave anyway", "", alone, func(s *scene) { s.DB.Placement.Constraints = []state.Constraint{{Value: "c"}} })
	expect("a single host", "no other permanent host", onlyA)

	expect = statetest.Rules(t, healthy, func(s *scene) string { return plan.AbsenceBinds(s.Build(), s.Web, "a") })
	expect("no data", "")
	expect("a reader", "it reads data on a", func(s *scene) {
		s.Web.Container.Mounts = []state.Mount{{Type: "volume", Source: "data", Target: "/data", ReadOnly: true}}
	})
}
