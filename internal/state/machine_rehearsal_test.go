package state_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestKeptMachineCountsTowardMaxAndGetsNoInstance(t *testing.T) {
	l := newPoolLog(t)
	l.accept(state.RequestMachine{Rehearsal: true, Keep: true})
	name := l.EventsAfter(l.LastEvent - 1)[0].Host
	l.accept(state.OrderMachine{Name: name, Revision: l.Spec.Revision, Token: name, Hash: "h"})
	l.accept(l.admission(name, name, name), poolRegistration(name, name))
	l.reject(state.PassMachineCheck{Name: name, Check: state.CheckPorts}, "not the next check")
	l.accept(state.KeepMachine{Name: name})
	l.reject(state.KeepMachine{Name: name}, "already over")
	l.reject(state.Place{Service: "web", Slot: 1, Host: name, Revision: "w-1"}, "being drained")
	l.reject(state.DrainHost{Name: name, Off: true}, "only for a rehearsal")
	l.reject(state.RequestMachine{Rehearsal: true}, "supervisord hosts remove "+name)
	l.reject(state.KeepMachine{Name: l.order()}, "not ordered for inspection")
	l.reject(state.RequestMachine{}, "max of 2")
}

// commitRehearsal commits a rehearsal that fails its second check, and keeps its machine.
func commitRehearsal(commit func(...state.Command), c *state.Cluster) {
	pool := state.Spec{Hash: "1", HostPool: poolSpec("pool").HostPool}
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	commit(state.SetSpec{Spec: pool, By: "root"}, state.RequestMachine{Rehearsal: true, Keep: true})
	name, _, _ := c.Machines.First()
	commit(state.OrderMachine{Name: name, Revision: 1, Token: "t", Hash: "h"}, state.ConfirmMachine{Name: name})
	commit(state.Admit{Token: "t", Server: "s", Host: name, Serial: "1", Expires: epoch.Add(time.Hour)}, poolRegistration(name, "s"))
	commit(state.PassMachineCheck{Name: name, Check: state.CheckDocker})
	commit(state.KeepMachine{Name: name, Failure: "no image"})
}
