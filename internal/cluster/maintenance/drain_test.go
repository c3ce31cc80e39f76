package maintenance

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func unsafeToReboot(host string) func(*scene) string {
	return func(s *scene) string {
		v := s.view()
		h, _ := v.Cluster.Hosts.Get(host)
		return Unsafe(v, h)
	}
}

func webIs(phase state.Phase) func(*scene) { return func(s *scene) { s.Web1.Phase = phase } }

func TestRebootWaitsForInstancesThatCanLeave(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, drainC), unsafeToReboot("c"))
	canary := func(s *scene) { s.Web1.Role = state.RoleCanary }
	undrained := func(s *scene) { s.C.Draining = false }
	homeless := func(s *scene) { s.pending[s.Web1.Service] = "no host fits" }
	expect("an instance serves", "still runs web-1")
	expect("it has moved", "", emptyC)
	expect("the host is lost", "", loseC)
	expect("a pool host", "", func(s *scene) { s.Pooled("c") })
	expect("it is done", "", webIs(state.Done))
	expect("it is parked", "", webIs(state.Parked))
	expect("it cannot move", "", pinWeb)
	expect("a canary", "still runs", canary)
	expect("a canary that cannot move", "", canary, pinWeb)
	expect("a canary that is stopping", "still runs", canary, pinWeb, webIs(state.Draining))
	expect("a job that cannot move", "still runs", pinWeb, func(s *scene) { s.Web1.Role = state.RoleJob })
	expect("no drain", "", undrained)
	expect("no drain, but it is stopping", "still runs", undrained, webIs(state.Draining))
	expect("no drain, but a job", "still runs migrate-1", undrained, func(s *scene) { s.Migrate() })
	expect("no host fits", "web-1 (no host fits)", homeless)
	expect("a preview", "still runs", preview)
	expect("a preview that fits nowhere", "", preview, homeless)
	expect("a preview that is stopping", "still runs", preview, homeless, webIs(state.Draining))
}

func TestServicesThatCannotLeave(t *testing.T) {
	expect := statetest.Rules(t, healthy, func(s *scene) (reasons string) {
		for _, stay := range Staying(s.Build(), "c") {
			reasons += stay.Reason
		}
		return reasons
	})
	three := func(s *scene) { s.WebScale.Desired = 3 }
	port := func(s *scene) { s.Web.Container.Ports = []state.Port{{Published: "80"}} }
	expect("no limit", "")
	expect("a constraint", "constraints", pinWeb)
	expect("it is stopping", "", pinWeb, webIs(state.Draining))
	expect("one per host", "as many", oneWebPerHost)
	expect("a canary", "", oneWebPerHost, func(s *scene) { s.Web1.Role = state.RoleCanary })
	expect("a host port", "as many", three, port)
	expect("a port below the limit", "as many", three, port, func(s *scene) { s.Web.Placement.MaxPerHost = 5 })
	expect("a limit below the ports", "as many", oneWebPerHost, func(s *scene) {
		s.Web.Container.Ports = []state.Port{{Published: "80-89"}}
	})
	expect("a host is free", "", port)
	expect("the free host is drained", "as many", port, drainB)
	expect("a global service", "", oneWebPerHost, func(s *scene) { s.Web.Global = true })
	expect("a service on one host", "", oneWebPerHost, func(s *scene) { s.Web.OneHost = true })
}

func TestMaintenanceNeedsMemoryForWhatMoves(t *testing.T) {
	full := func(s *scene) {
		s.Web.Container.Resources.MemoryLimit = 6 << 30
		s.B.Memory = 1 << 30
	}
	expect := statetest.Rules(t, statetest.With(healthy, full), func(s *scene) string { return lacksMemory(s.Build(), "c") })
	expect("the other hosts are full", "web cannot leave c")
	expect("a host has memory", "", func(s *scene) { s.B.Memory = 8 << 30 })
	expect("a pool can add a host", "", func(s *scene) { s.Spec.HostPool = &state.HostPool{} })
	expect("it is stopping", "", webIs(state.Draining))
	expect("a job", "", func(s *scene) { s.Web1.Role = state.RoleJob })
	expect("a sidecar", "", func(s *scene) { s.Web1.Owner = "proxy-1.1" })
	expect("a global service", "", func(s *scene) { s.Web.Global = true })
	expect("it cannot move", "", pinWeb)
	expect("a preview", "", preview)
	expect("a primary with a standby", "", func(s *scene) {
		s.DB.Container.Resources.MemoryLimit = 6 << 30
		s.Primary.Host = "c"
		s.Home.Host = "c"
		s.Web1 = state.Instance{}
	})
}

func TestRebootWaitsForDatabases(t *testing.T) {
	switching := func(s *scene) { s.Switch(state.SwitchPreparing) }
	down := func(s *scene) { s.Primary.Phase = state.Starting }
	async := func(s *scene) { s.Async() }
	former := func(s *scene) { s.Pair.Standby.Checkpoint = 100 }
	unbuilt := func(s *scene) { s.Pair.Standby.Stage = state.StandbyOffered }

	expect := statetest.Rules(t, healthy, func(s *scene) string { return unsafeDatabase(s.Build(), s.A) })
	expect("a switch that has ended", "", func(s *scene) { s.Switch("") })
	expect("the primary works", "", drainA, former, unbuilt)
	expect("the primary restarts", "still on a", drainA, down)
	expect("it has no standby", "", drainA, down, func(s *scene) { s.NoStandby() })
	expect("it is stopped", "", drainA, down, func(s *scene) { s.DBScale.Desired = 0 })

	expect = statetest.Rules(t, healthy, func(s *scene) string { return unsafeDatabase(s.Build(), s.B) })
	expect("no drain", "")
	expect("a synchronous standby", "still wait for b", drainB)
	expect("nothing commits", "", drainB, down)
	expect("a new copy", "", drainB, async, unbuilt)
	expect("a former primary", "becoming its standby", drainB, async, former, unbuilt)
	expect("a former primary that follows", "", drainB, async, former)
	expect("a former primary that cannot follow", "", drainB, async, former, unbuilt, func(s *scene) { s.Pair.Error = "no space" })

	expect = statetest.Rules(t, healthy, func(s *scene) string { return unsafeDatabase(s.Build(), s.C) })
	expect("an uninvolved host", "", drainC, switching, down)
}

func TestRebootWaitsForSwitchesAndMigrations(t *testing.T) {
	switching := func(s *scene) { s.Switch(state.SwitchPreparing) }
	migrating := func(s *scene) { s.Migrate() }
	expect := statetest.Rules(t, healthy, unsafeToReboot("a"))
	expect("a switch from the host", "the switch of db", switching)
	expect("a migration on another host", "migrate-1 is running and may use db", migrating)

	expect = statetest.Rules(t, healthy, unsafeToReboot("b"))
	expect("a switch to the host", "the switch of db", switching)
	expect("a migration does not use the standby", "", migrating)
}

func TestRebootWaitsForTasksAndTheQuorum(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, drainC, emptyC), unsafeToReboot("c"))
	elsewhere := func(s *scene) { s.StartTask(state.TaskMove, "b") }
	lost := func(s *scene) { s.B.Lost = s.Time }
	expect("a task on the host", "of db is in progress", func(s *scene) { s.StartTask(state.TaskBackup, "c") })
	expect("a task elsewhere", "", elsewhere)
	expect("a task that reads the host's data", "of db is in progress", elsewhere, func(s *scene) { s.Home.Host = "c" })
	expect("one of three hosts is lost", "quorum", lost)
	expect("one of five hosts is lost", "", lost, func(s *scene) {
		s.Hosts = s.Hosts.Put("d", state.Host{Name: "d"}).Put("e", state.Host{Name: "e"})
	})
	expect("two hosts", "", func(s *scene) { s.B = state.Host{} })
	expect("another host reboots", "b is rebooting", func(s *scene) { s.B.Reboot = s.Rebooting(0) })
	expect("another host has rebooted", "", func(s *scene) { s.B.Reboot.Ended = s.Time })
	expect("an announced reboot never came", "", func(s *scene) { s.B.Reboot = s.Rebooting(time.Hour) })
	expect("the host itself reboots", "", func(s *scene) { s.C.Reboot = s.Rebooting(0) })
}

func TestPermanentDrainWaitsForTheNextReceiver(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthy, drainC, emptyC, func(s *scene) { s.Archive("c") }), unsafeToReboot("c"))
	expect("the host receives the WAL", "another receiver")
	expect("no drain", "", func(s *scene) { s.C.Draining = false })
	expect("a drain for a reboot", "", func(s *scene) { s.C.DrainedAt = s.Time })
	expect("a round", "", at(state.MaintenanceDraining))
	expect("a closed chain", "", func(s *scene) { s.Chain.Closed = s.Time })
	expect("a chain in a directory", "", func(s *scene) { s.Chain.Copies[0].Target = "/backups" })
	expect("another receiver", "", func(s *scene) { s.Chain.Receiver = "b" })
	expect("the data is on the host", "", func(s *scene) { s.Home.Host = "c" })
	expect("the database is down", "", func(s *scene) { s.Primary = state.Instance{} })
}

func TestRebootWaitsForThePublicAddress(t *testing.T) {
	moved := func(s *scene) {
		s.Spec.PublicAddress = &state.PublicAddress{Exec: []string{"publish"}, TTL: time.Minute}
		s.Publication = state.Publication{Hosts: []string{"a"}, Confirmed: []string{"a"}, ConfirmedAt: s.Ago(time.Minute)}
	}
	expect := statetest.Rules(t, statetest.With(healthy, drainC, emptyC, moved), unsafeToReboot("c"))
	here := func(s *scene) { s.Publication.Confirmed = []string{"c"} }
	dns := func(s *scene) { s.Spec.PublicAddress.Exec = nil }
	expect("it has moved", "")
	expect("it has just moved", "cached", func(s *scene) { s.Publication.ConfirmedAt = s.Time })
	expect("it points to the host", "may still point", here)
	expect("it is about to point to the host", "may still point", func(s *scene) { s.Publication.Hosts = []string{"c"} })
	expect("it is unconfirmed", "may still point", func(s *scene) { s.Publication.Confirmed = nil })
	expect("no drain", "", here, func(s *scene) { s.C.Draining = false })
	expect("the other hosts are drained", "", here, drainA, drainB)
	expect("no other host is listed", "", here, func(s *scene) { s.Spec.PublicAddress.Hosts = []string{"c"} })
	expect("another host is listed", "may still point", here, func(s *scene) { s.Spec.PublicAddress.Hosts = []string{"a", "c"} })
	expect("no other host has a public IP", "", here, dns)
	expect("another host has a public IP", "may still point", here, dns, func(s *scene) {
		s.A.Labels = map[string]string{state.LabelPublicIPv4: "203.0.113.1"}
	})

	expect = statetest.Rules(t, healthy, func(s *scene) string { return fmt.Sprint(HasOnlyAddress(s.Build(), "a")) })
	expect("no public address", "false")
	expect("a single host", "true", moved, onlyA)
}
