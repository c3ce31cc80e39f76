package state_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// discard orders a machine and deletes it, which is no failure.
func (l poolLog) discard(billed bool) {
	l.t.Helper()
	name := l.order()
	if billed {
		l.accept(state.ConfirmMachine{Name: name})
	}
	l.accept(state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name})
}

// newLargePoolLog is newPoolLog with a budget that does not get in the way of the backoff.
func newLargePoolLog(t *testing.T) poolLog {
	l, s := newPoolLog(t), poolSpec("pool")
	s.Hash, s.HostPool.Max = "large", 10
	l.accept(l.revise(s))
	return l
}

// newOlderPoolLog is newPoolLog before stateformat.Billing.
func newOlderPoolLog(t *testing.T) poolLog {
	l, a := poolLog{&log{Cluster: state.New(), now: epoch}, t}, poolRegistration("a", "a")
	a.Format = stateformat.Billing - 1
	l.accept(state.CreateCluster{ID: "c1"}, a, state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	l.accept(l.revise(poolSpec("pool")), state.FinishRollout{Revision: 1})
	return l
}

func TestPaidMachinesCountTowardMax(t *testing.T) {
	l := newPoolLog(t)
	l.discard(true)
	l.discard(true)
	for range 5 {
		l.discard(false)
	}
	l.discard(true)
	l.discard(true)
	l.reject(state.RequestMachine{}, "still paid for")
	l.now = l.now.Add(time.Hour)
	l.discard(true)
	l.discard(true)
	l.reject(state.RequestMachine{}, "still paid for")

	l.now = l.now.Add(24 * time.Hour)
	for range 4 {
		l.discard(true)
	}
	l.reject(state.RequestMachine{}, "still paid for")
	l.accept(state.RequestMachine{Rehearsal: true})
	name, _, _ := l.Machines.First()
	l.accept(state.OrderMachine{Name: name, Revision: 1, Token: name, Hash: "h"}, l.admission(name, name, name), poolRegistration(name, name))
	l.accept(state.RequestMachine{})
}

func TestBudgetWaitsForTheLastHost(t *testing.T) {
	l := newOlderPoolLog(t)
	for range 6 {
		l.discard(true)
	}
	if len(l.Pool.Paid) > 0 || l.CanPropose(state.DrainMachine{Broken: true}) == nil {
		t.Errorf("the pool uses a format that a host lacks: %+v", l.Pool)
	}
}

func TestBrokenMachinesAreLosses(t *testing.T) {
	for _, billing := range []time.Duration{0, time.Hour} {
		l, s := newPoolLog(t), poolSpec("pool")
		s.Hash, s.HostPool.Billing = "2", billing
		l.accept(l.revise(s))
		for range 3 {
			name := l.join()
			l.accept(state.DrainMachine{Name: name, Broken: true}, state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name})
		}
		l.reject(state.RequestMachine{}, "soon after they join")
	}
}

func TestMachinesThatAppearLateBackOff(t *testing.T) {
	l := newLargePoolLog(t)
	for range 3 {
		for _, name := range []string{l.order(), l.order(), l.order()} {
			l.accept(state.DeleteMachine{Name: name}, state.ConfirmMachine{Name: name}, state.ForgetMachine{Name: name})
		}
	}
	l.reject(state.RequestMachine{}, "keep appearing")
}

func TestClonesGetDifferentPools(t *testing.T) {
	l := newPoolLog(t)
	l.accept(l.revise(spec("none")), state.ClosePool{})
	snapshot := l.Cluster
	l.accept(l.revise(poolSpec("pool")))
	production := l.order()
	l.Cluster = snapshot
	l.accept(l.revise(poolSpec("pool")))
	for _, name := range []string{production, "pool-c1-mjq3k2xa"} {
		l.reject(state.RecordOrphan{Name: name}, "does not belong")
		if !l.OwnsMachine(name) {
			t.Errorf("%s is not recognized as a pool host", name)
		}
	}
	l.accept(state.RecordOrphan{Name: l.MachinePrefix() + "mjq3k2xa"})
	l.reject(state.RegisterHost{Name: "old", Format: stateformat.Billing - 1}, "upgrade it first")
}

func TestPoolKeepsItsNamesThroughTheUpgrade(t *testing.T) {
	l := newOlderPoolLog(t)
	before, larger := l.join(), poolSpec("pool")
	larger.Hash, larger.HostPool.Max = "2", 3
	l.accept(poolRegistration("a", "a"), l.revise(larger))
	if after := l.order(); l.Pool.Owner(l.ID) != "c1" || !l.Pool.Owns(l.ID, before) || strings.Count(after, "-") != 2 {
		t.Errorf("the pool %q has the machines %s and %s", l.Pool.ID, before, after)
	}
	l.reject(state.RecordOrphan{Name: "pool-c1-abcdef-mjq3k2xa"}, "does not belong")
}

func TestArgumentsOfTheProgramCanChange(t *testing.T) {
	next := poolSpec("pool")
	next.Hash, next.HostPool.Exec = "2", []string{"pool", "small,large"}
	l := newOlderPoolLog(t)
	l.join()
	l.reject(l.revise(next), "cannot change")
	l.accept(poolRegistration("a", "a"))
	name := l.order()
	l.accept(state.ConfirmMachine{Name: name})
	l.reject(l.revise(next), "once it has joined")
	l.accept(l.admission(name, name, name), poolRegistration(name, name), l.revise(next))
}

func tokenSpec(hash, token string) state.Spec {
	file := state.InputFile{Name: "token", Data: []byte(token), Kind: state.InputKey, ID: token}
	return state.Spec{
		Hash: hash, Inputs: &state.Inputs{Dir: "/shop", Files: []state.InputFile{file}},
		HostPool: &state.HostPool{Max: 1, JoinWithin: time.Minute, Billing: time.Hour, Hetzner: &state.Hetzner{TokenFile: "/shop/token"}},
	}
}

func TestNewestTokenOutlivesARollback(t *testing.T) {
	l := newPoolLog(t)
	l.accept(l.revise(tokenSpec("2", "old")))
	l.accept(l.revise(tokenSpec("3", "new")), state.RollBack{Revision: 3, To: 2, By: "root"})
	for n := range 15 {
		l.accept(l.revise(tokenSpec(fmt.Sprint("edit ", n), "old")))
	}
	if _, retained := l.Releases.Get(state.ReleaseKey(3)); !retained || l.Pool.TokenRevision != 3 {
		t.Fatalf("the token of revision %d is the newest; revision 3 is retained: %v", l.Pool.TokenRevision, retained)
	}
	if l.accept(l.revise(tokenSpec("last", "third"))); l.Pool.TokenRevision != 0 {
		t.Errorf("the token of revision %d outlives a newer token", l.Pool.TokenRevision)
	}
}

func TestBudgetLog(t *testing.T) {
	dir := t.TempDir()
	if *writeOldLog {
		dir = "testdata"
	}
	keepOldLog(t, filepath.Join(dir, "v16-budget"), commitBudget)
}

// commitBudget commits a rollback of a token, a broken machine and its replacement in excess of the budget.
func commitBudget(commit func(...state.Command), c *state.Cluster) {
	commit(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	commit(state.SetSpec{Spec: tokenSpec("1", "old"), By: "root"}, state.SetSpec{Spec: tokenSpec("2", "new"), Base: 1, By: "root"})
	commit(state.RollBack{Revision: 2, To: 1, By: "root"}, state.RequestMachine{Reason: "load"})
	name, _, _ := c.Machines.First()
	commit(state.OrderMachine{Name: name, Revision: 3, Token: "t", Hash: "h"})
	commit(state.Admit{Token: "t", Server: "s", Host: name, Serial: "1", Expires: epoch.Add(time.Hour)}, poolRegistration(name, "s"))
	commit(state.DrainMachine{Name: name, Broken: true}, state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name})
	commit(state.RequestMachine{Reason: "load"})
}

func TestBudgetFollowsACorrectionOfTheTime(t *testing.T) {
	l := newPoolLog(t)
	l.now = l.now.Add(1000 * time.Hour)
	for range 4 {
		l.discard(true)
	}
	l.accept(state.CorrectTime{By: -1000 * time.Hour})
	if wait := l.Pool.BudgetAt(*l.Spec.HostPool, 0, l.Time).Sub(l.Time); wait < 55*time.Minute || wait > time.Hour {
		t.Errorf("the next machine waits for %s, want the rest of the paid hour: %+v", wait, l.Pool)
	}
}

func TestLoadThatReturnsLateInAPaidPeriodIsNeverDenied(t *testing.T) {
	l := newPoolLog(t)
	l.join()
	for range 24 {
		name := l.join()
		l.now = l.now.Add(58 * time.Minute)
		l.accept(state.DrainMachine{Name: name}, state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name})
	}
}
