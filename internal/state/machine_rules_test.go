package state_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// machineRules checks a command in a cluster whose host c is a machine of the pool.
func machineRules(t *testing.T, cmd state.Command, changes ...func(*scene)) func(string, string, ...func(*scene)) {
	start := statetest.With(statetest.New, func(s *scene) {
		s.Pooled("c")
		s.Authority.Cert = "a certificate"
	})
	return statetest.Rules(t, statetest.With(start, changes...), resultOf(cmd, func(c state.Cluster) string {
		m, _ := c.Machines.Get("c")
		return fmt.Sprintf("now %s; machines=%d losses=%d certificates=%d", m.Phase, c.Machines.Len(), c.Pool.Losses, c.HostCertificates.Len())
	}))
}

func machineRequested(s *scene) {
	s.C = state.Host{}
	s.Web1 = state.Instance{}
	s.Machine = state.Machine{Name: "c", Phase: state.MachineRequested}
}

func machineDrained(s *scene) {
	s.Web1 = state.Instance{}
	s.Machine.Phase = state.MachineDraining
}

func machineDeleting(s *scene) { s.Machine.Phase = state.MachineDeleting }

func noPool(s *scene) { s.Spec.HostPool = nil }

func poolSuspended(s *scene) { s.Pool.Copied = "a" }

func rehearsing(s *scene) { s.Machine.Rehearsal = true }

func TestMachineIsDeletedOnlyIfNothingCanBeUsingIt(t *testing.T) {
	expect := machineRules(t, state.DeleteMachine{Name: "c"})
	expect("a permanent host", "not found", loseC, func(s *scene) { s.Machine = state.Machine{} })
	expect("lost", "now deleting", loseC)
	expect("lost to another copy of the cluster", "another copy", loseC, stateCopied)
	expect("drained by this copy", "now deleting", machineDrained, stateCopied)
	expect("twice", "already being deleted", machineRequested, machineDeleting)
	expect("other hosts keep their certificates", "certificates=1", machineDrained, func(s *scene) {
		s.Machine.Server = "c"
		s.HostCertificates = s.HostCertificates.Put("1", state.HostCertificate{Serial: "1", Server: "a"})
	})
	expect("broken after a long life", "losses=0", machineDrained, func(s *scene) { s.Machine.Broken = true })
	expect("lost early and billed by the second", "losses=0", loseC, func(s *scene) { s.Machine.Ordered = s.Ago(time.Minute) })

	expect = machineRules(t, state.DeleteMachine{Name: "c", Failed: true})
	expect("it has joined after all", "has joined", loseC)

	expect = machineRules(t, state.RemoveHost{Name: "c", Force: true})
	expect("an operator removes it before it joins", "now deleting", machineRequested)

	const name = "pool-c1-12345678"
	expect = machineRules(t, state.RecordOrphan{Name: name})
	expect("an orphan", "machines=2")
	expect("no pool", "does not belong", noPool)
	expect("a host", "not an orphan", func(s *scene) { s.C.Name = name })
	expect("a known machine", "not an orphan", func(s *scene) { s.Machine.Name = name })
	expect("another copy of the cluster", "another copy", stateCopied)
}

func TestOnlyAnActivePoolGetsMachines(t *testing.T) {
	expect := machineRules(t, state.RequestMachine{Rehearsal: true})
	expect("no pool", "has no x-supervisor", noPool)
	expect("suspended", "suspended", poolSuspended)
	expect("a second rehearsal", "already in progress", rehearsing)
	expect("after a rehearsal", "machines=2", rehearsing, machineDeleting)

	expect = machineRules(t, state.RequestMachine{})
	spent := func(s *scene) {
		s.Spec.HostPool.Billing = time.Hour
		s.Pool.Paid = slices.Repeat([]time.Time{s.Time.Add(time.Hour)}, 10)
		s.Pool.Spares = s.Pool.Paid
	}
	expect("the budget is spent", "still paid for", spent)
	expect("older hosts have no budget", "machines=2", spent, hostFormat(stateformat.Billing-1))
	expect("the name is taken", "already exists", func(s *scene) {
		s.Pool.Serial = 1 << 42
		s.Machine.Name = s.MachinePrefix() + strconv.FormatInt(s.Pool.Serial+1, 36)
	})

	expect = machineRules(t, state.OrderMachine{Name: "c", Revision: 1, Token: "1", Hash: "hash"}, machineRequested)
	expect("an order", "now requested")
	expect("no pool", "removed or suspended", noPool)
	expect("suspended", "removed or suspended", poolSuspended)
	expect("newer settings", "is active", func(s *scene) { s.Spec.Revision++ })
	expect("the token exists", "new ID", func(s *scene) { s.Tokens = s.Tokens.Put("1", state.Token{}) })

	expect = machineRules(t, state.OrderMachine{Name: "c", Revision: 1, Token: "1"}, machineRequested)
	expect("no hash", "new ID and a hash")

	expect = machineRules(t, state.OrderMachine{Name: "c", Revision: 1, Hash: "hash"}, machineRequested)
	expect("no token", "new ID and a hash")

	expect = machineRules(t, state.DrainHost{Name: "c", Off: true})
	expect("resumed without a drain", "now joined")
	expect("resumed without a pool", "is being deleted", machineDrained, noPool)
}

func TestOnlyAMachineThatAppearsLateDelaysThePool(t *testing.T) {
	expect := machineRules(t, state.ConfirmMachine{Name: "c"}, machineRequested, machineDeleting, func(s *scene) {
		s.Spec.HostPool.Billing = time.Hour
		s.Machine.Ordered = s.Ago(time.Minute)
	})
	expect("it appears late", "losses=1")
	expect("it was known", "losses=0", func(s *scene) { s.Machine.Created = s.Time })
	expect("a rehearsal", "losses=0", rehearsing)
	expect("an older host", "losses=0", func(s *scene) { s.B.Format = stateformat.Billing - 1 })
}

func TestRehearsalUsesNoSpareOrder(t *testing.T) {
	for rehearsal, want := range map[bool]int{false: 1, true: 0} {
		s := statetest.New()
		s.Authority.Cert = "a certificate"
		s.Spec.HostPool = &state.HostPool{Max: 1, Billing: time.Hour}
		s.Pool.Paid = []time.Time{s.Time.Add(time.Hour)}
		if c, err := s.Apply(state.RequestMachine{Rehearsal: rehearsal}); err != nil || len(c.Pool.Spares) != want {
			t.Errorf("rehearsal %t: got %v and %v, want %d spare orders", rehearsal, c.Pool.Spares, err, want)
		}
	}
}
