package plan_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// hostBoundService has two instances, of which one fits on a host.
func hostBoundService() state.Service {
	s := poolService("web", 2, 5)
	s.Container.ExtraHosts = []string{"host.docker.internal:host-gateway"}
	return s
}

func TestPoolTakesNoServiceThatDependsOnItsHost(t *testing.T) {
	for _, least := range []int{0, 1} {
		w := newPoolWorld(t, state.HostPool{Min: least, Max: 2}, hostBoundService())
		w.run(60)
		w.expectServing("web", 1, 0)
		if w.Machines.Len() != least {
			t.Errorf("%d machines, want %d", w.Machines.Len(), least)
		}
		if why := w.last.Pending["web"]; least > 0 && !strings.Contains(why, "takes no service that uses host-gateway") {
			t.Errorf("pending: %q", why)
		}
	}
}

func TestConstraintSendsAHostBoundServiceToThePool(t *testing.T) {
	s := hostBoundService()
	s.Placement.Constraints = []state.Constraint{{Label: "ready", Value: "true"}}
	w := newPoolWorld(t, state.HostPool{Max: 2, Labels: map[string]string{"ready": "true"}}, s)
	w.run(90)
	w.expectServing("web", 2, 2)
}

func TestUpgradeLeavesAHostBoundInstanceOnItsPoolHost(t *testing.T) {
	s := hostBoundService()
	s.Container.Resources.MemoryLimit = 1 << 30
	w := newPoolWorld(t, state.HostPool{Min: 1, Max: 1})
	w.run(30)
	w.deploy(s)
	// An earlier version made this placement.
	w.must(state.Place{Service: "web", Slot: 1, Host: w.firstMachine().Name, Revision: s.Hash})
	w.run(120)
	w.expectServing("web", 2, 1)
	w.deploy(revised(s))
	w.run(60)
	w.expectServing("web", 2, 0)
}

func TestUpgradeKeepsTheMachineThatAHostBoundServiceNeeds(t *testing.T) {
	for _, c := range []struct {
		memory   int64
		machines int
	}{{5, 1}, {1, 0}} {
		s := hostBoundService()
		s.Container.Resources.MemoryLimit = c.memory << 30
		w := newPoolWorld(t, state.HostPool{Max: 1})
		w.must(state.RequestMachine{})
		w.run(30)
		w.deploy(s)
		// An earlier version made this placement.
		w.must(state.Place{Service: "web", Slot: 1, Host: w.firstMachine().Name, Revision: s.Hash})
		w.run(300)
		w.expectServing("web", 2, c.machines)
		if drains := len(w.changes) > 0; drains != (c.machines == 0) || w.Machines.Len() != c.machines {
			t.Errorf("with instances of %d GiB: %d machines after %q", c.memory, w.Machines.Len(), w.changes)
		}
	}
}

func TestPoolTakesAServiceWhoseDevicesEveryMachineHas(t *testing.T) {
	s := poolService("web", 2, 5)
	s.Container.Settings.Devices = []state.Device{{Host: "/dev/fuse"}, {Host: "/dev/net/tun"}}
	s.Container.Settings.Runtime = "io.containerd.runc.v2"
	w := newPoolWorld(t, state.HostPool{Max: 2}, s)
	w.run(60)
	w.expectServing("web", 2, 1)
}
