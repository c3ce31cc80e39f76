package state_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func maintenanceAfter(cmd state.Command) func(*scene) string {
	return resultOf(cmd, func(c state.Cluster) string {
		h, _ := c.Hosts.Get("c")
		return fmt.Sprintf("phase=%s; drained=%t resumes=%t rebooting=%t boot=%s; ended now=%t",
			c.Maintenance.Phase, h.Draining, h.AutoResume, h.Reboot.InProgress(), h.Reboot.Boot, h.Reboot.Ended.Equal(c.Time))
	})
}

func roundAt(phase state.MaintenancePhase) func(*scene) {
	return func(s *scene) { s.Maintain("c", phase) }
}

func loseC(s *scene) { s.C.Lost = s.Time }

func rebootC(s *scene) {
	s.C.Draining = true
	s.C.AutoResume = true
	s.C.Reboot = s.Rebooting(time.Minute)
}

func TestRoundAdvancesOnlyFromThePhaseThatWasJudged(t *testing.T) {
	ending := func(phase state.MaintenancePhase, failure string) func(string, string, ...func(*scene)) {
		cmd := state.AdvanceMaintenance{ID: 90, Host: "c", Phase: phase, Error: failure}
		return statetest.Rules(t, statetest.With(statetest.New, roundAt(phase)), maintenanceAfter(cmd))
	}
	expect := ending(state.MaintenanceUpdated, "")
	expect("nothing has changed", "phase=rebooting")
	expect("another round", "has changed", func(s *scene) { s.Maintenance.ID++ })
	expect("another phase", "has changed", roundAt(state.MaintenanceUpdating))
	expect("another host", "has changed", func(s *scene) { s.Maintenance.Hosts[0] = "b" })
	expect("the host is removed", "c is lost", func(s *scene) { s.C = state.Host{} })
	expect("the host is lost", "c is lost", loseC)
	expect("another host is lost", "another host is lost", loseB)

	expect = ending(state.MaintenanceDraining, "")
	expect("the boot is unknown", "cannot leave")

	expect = ending(state.MaintenanceChecking, "")
	expect("another host is lost after the reboot", "phase=;", loseB)

	expect = ending(state.MaintenanceRebooting, "too slow")
	expect("a failure", "phase=; drained=true resumes=true rebooting=false", rebootC)

	expect = ending("", "too slow")
	expect("a failure after the end", "has changed")
}

func TestRoundThatFailsAtARemovedHostAddsNoHost(t *testing.T) {
	s := statetest.New()
	s.Maintain("d", state.MaintenanceWaiting)
	c, err := s.Apply(state.AdvanceMaintenance{ID: 90, Host: "d", Phase: state.MaintenanceWaiting, Error: "the host was removed"})
	if err != nil || c.Hosts.Len() != 3 {
		t.Errorf("got %d hosts and %v", c.Hosts.Len(), err)
	}
}

func TestStartAndCancellationOfARound(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, maintenanceAfter(state.CancelMaintenance{}))
	expect("a reboot continues", "phase=; drained=true resumes=true rebooting=true", roundAt(state.MaintenanceRebooting), rebootC)
	expect("no round", "no round")
	expect("a dismissed failure", "no round", func(s *scene) { s.Maintenance = state.Maintenance{Error: "too slow", Canceled: true} })

	expect = statetest.Rules(t, statetest.New, rejection(state.StartMaintenance{}))
	expect("no hosts", "requires a host")
}

func TestRebootDrainsAHostOnlyIfAnotherCanServe(t *testing.T) {
	drainA := func(s *scene) { s.A.Draining = true }
	expect := statetest.Rules(t, statetest.New, maintenanceAfter(state.AnnounceReboot{Host: "c", Boot: "new"}))
	expect("healthy", "drained=true resumes=true")
	expect("an operator's drain", "drained=true resumes=false", func(s *scene) { s.C.Draining = true })
	expect("the others are drained", "drained=false", drainA, func(s *scene) { s.B.Draining = true })
	expect("an earlier reboot has not ended", "boot=new", rebootC)
	expect("an earlier announcement was withdrawn", "rebooting=true", func(s *scene) {
		s.C.Reboot = state.Reboot{Boot: "new", Ended: s.Time}
	})

	expect = statetest.Rules(t, statetest.New, maintenanceAfter(state.AdvanceMaintenance{ID: 90, Host: "c", Phase: state.MaintenanceWaiting}))
	expect("the others are drained or lost", "drained=false", roundAt(state.MaintenanceWaiting), drainA, loseB)

	expect = statetest.Rules(t, statetest.New, rejection(state.AnnounceReboot{Host: "c"}))
	expect("the boot is unknown", "requires the ID")
}

func TestHostResumesOnlyOnceItWorksAndNoRoundHoldsIt(t *testing.T) {
	start := statetest.With(statetest.New, rebootC)
	expect := statetest.Rules(t, start, maintenanceAfter(state.ReportBoot{Host: "c", Boot: "new"}))
	expect("it has booted", "phase=checking; drained=true resumes=true rebooting=false", roundAt(state.MaintenanceRebooting))
	expect("it has booted in its update", "phase=updating", roundAt(state.MaintenanceUpdating))
	expect("another host's turn", "phase=rebooting", func(s *scene) { s.Maintain("b", state.MaintenanceRebooting) })
	expect("a repeated report", "ended now=false", func(s *scene) { s.C.Reboot.Ended = s.Ago(time.Minute) })

	expect = statetest.Rules(t, start, maintenanceAfter(state.ReportBoot{Host: "c", Boot: "old", Works: true}))
	expect("the reboot is due", "phase=rebooting; drained=true resumes=true rebooting=true", roundAt(state.MaintenanceRebooting))
	expect("the round has stopped", "drained=false resumes=false rebooting=false", roundAt(""))
	expect("its turn has not started", "drained=false", roundAt(state.MaintenanceWaiting))
}
