package state_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// poolLog is a cluster with the permanent host "a" and a pool of up to two machines.
type poolLog struct {
	*log
	t *testing.T
}

func poolSpec(program string) state.Spec {
	s := spec("1")
	s.Hash, s.HostPool = program, &state.HostPool{Max: 2, JoinWithin: time.Minute, Billing: time.Hour, Exec: []string{program}}
	return s
}

func newPoolLog(t *testing.T) poolLog {
	l := poolLog{&log{Cluster: state.New(), now: epoch}, t}
	l.accept(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), state.OpenCluster{Authority: state.Authority{Cert: "c", Key: "k"}})
	l.accept(l.revise(poolSpec("pool")), state.FinishRollout{Revision: 1})
	return l
}

func poolRegistration(name, server string) state.RegisterHost {
	return state.RegisterHost{Name: name, Server: server, CPUs: 4, Memory: 8 << 30, Format: state.Format}
}

func (l poolLog) revise(s state.Spec) state.Command {
	return state.SetSpec{Spec: s, Base: l.Spec.Revision, By: "a test"}
}

func (l poolLog) accept(cmds ...state.Command) {
	l.t.Helper()
	if err := errors.Join(l.apply(cmds...)...); err != nil {
		l.t.Fatal(err)
	}
}

func (l poolLog) reject(cmd state.Command, want string) {
	l.t.Helper()
	if err := l.apply(cmd)[0]; !errors.Is(err, state.ErrRefused) || !strings.Contains(err.Error(), want) {
		l.t.Fatalf("%s: got %v, want a rejection with %q", state.Kind(cmd), err, want)
	}
}

// order returns the name of a new machine, which is also the ID of its token.
func (l poolLog) order() string {
	l.t.Helper()
	l.accept(state.RequestMachine{})
	name := l.EventsAfter(l.LastEvent - 1)[0].Host
	l.accept(state.OrderMachine{Name: name, Revision: l.Spec.Revision, Token: name, Hash: "h"})
	return name
}

func (l poolLog) admission(token, name, server string) state.Command {
	return state.Admit{Token: token, Host: name, Server: server, Serial: fmt.Sprint(l.index), Expires: l.now.Add(24 * time.Hour)}
}

func (l poolLog) join() string {
	l.t.Helper()
	name := l.order()
	l.accept(l.admission(name, name, name), poolRegistration(name, name))
	return name
}

func TestMachinesCountTowardMaxUntilGone(t *testing.T) {
	l := newPoolLog(t)
	first, _ := l.order(), l.join()
	l.reject(state.OrderMachine{Name: first, Revision: 1, Token: "again", Hash: "h"}, "already ordered")
	l.reject(state.ForgetMachine{Name: first}, "not deleting")
	l.accept(state.DeleteMachine{Name: first})
	l.reject(state.RequestMachine{Rehearsal: true}, "max of 2")
	l.accept(state.ForgetMachine{Name: first}, state.RequestMachine{})
}

func TestMachineNamesAreNeverReused(t *testing.T) {
	l := newPoolLog(t)
	snapshot := l.Cluster
	first := l.order()
	l.Cluster = snapshot
	start := l.now
	restored := l.order()
	l.accept(state.DeleteMachine{Name: restored}, state.ForgetMachine{Name: restored})
	l.now, l.Time = start, start
	if setBack := l.order(); first == restored || restored == setBack || !l.OwnsMachine(first) {
		t.Errorf("got the names %s, %s and %s", first, restored, setBack)
	}
	for _, name := range []string{"db", "pool-c2-mjq3k2xa", "pool-c1-db", first + "-copy"} {
		l.reject(state.RecordOrphan{Name: name}, "does not belong")
	}
}

func TestMachineTokenAdmitsOneNameOnce(t *testing.T) {
	l := newPoolLog(t)
	name, late := l.order(), l.order()
	l.accept(state.AddToken{ID: "plain", Hash: "h", Expires: l.now.Add(time.Hour)})
	l.reject(l.admission("plain", name, "s"), "reserved")
	l.reject(l.admission(name, "b", "s"), "admits only")
	l.accept(l.admission(name, name, "s"))
	l.accept(l.admission(name, name, "s"))
	l.reject(l.admission(name, name, "other"), "already been used")
	l.reject(poolRegistration("b", "s"), "admitted as machine")
	l.reject(poolRegistration(name, "other"), "reserved")
	l.accept(poolRegistration(name, "s"))
	l.reject(l.admission(name, name, "s"), "expired or was revoked")
	if l.Pool.CPUs != 4 || l.Pool.Boot != 11*time.Second {
		t.Errorf("the pool has learned %+v", l.Pool)
	}

	l.accept(l.admission(late, late, "slow"))
	l.now = l.now.Add(time.Minute)
	l.reject(l.admission(late, late, "slow"), "expired")
	l.accept(state.DeleteMachine{Name: late, Failed: true}, state.ForgetMachine{Name: late})
	l.reject(poolRegistration("b", "slow"), "was removed")
}

func TestPoolHostStoresNoData(t *testing.T) {
	l := newPoolLog(t)
	name := l.join()
	l.reject(state.Place{Service: "db", Slot: 1, Host: name, Revision: "d"}, "may store data")
	l.reject(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: name}, "cannot store data")
	l.reject(state.AssignStandby{Service: "db", Host: name}, "cannot store data")
	l.reject(state.RemoveHost{Name: "a", Force: true}, "only permanent host")
	l.reject(state.RegisterHost{Name: "old", Format: 11}, "upgrade it first")
	if l.join(); l.SurvivesHostLoss() {
		t.Error("pool hosts count as voters")
	}
	web := l.Spec.Services["web"]
	web.Container.Mounts = []state.Mount{{Type: "bind", Source: "/mnt/nfs/uploads", Target: "/uploads"}}
	if !l.NeedsPermanentHost(web) {
		t.Error("a service that writes to a shared directory can run on a pool host")
	}
	if !l.NeedsPermanentHost(state.Service{Name: "cache", Replicas: 1}) {
		t.Error("a service whose image may declare a volume can run on a pool host")
	}
}

func TestOperatorDrainsAndRemovesPoolHost(t *testing.T) {
	l := newPoolLog(t)
	name := l.join()
	l.accept(state.Place{Service: "web", Slot: 1, Host: name, Revision: "w-1"}, state.DrainHost{Name: name})
	l.reject(state.ResumeMachine{Name: name}, "an operator")
	l.reject(state.DeleteMachine{Name: name}, "not drained")
	l.accept(state.DrainHost{Name: name, Off: true}, state.DrainMachine{Name: name}, state.ResumeMachine{Name: name})
	l.accept(state.Place{Service: "web", Slot: 2, Host: name, Revision: "w-1"}, state.RemoveHost{Name: name, Force: true})
	l.reject(state.RemoveHost{Name: name}, "already being deleted")
	l.accept(state.RemoveHost{Name: name, Force: true})
	if billed := l.PoolBilled(l.now); l.Machines.Len() != 0 || billed != time.Hour {
		t.Errorf("%d machines are left, and %s is billed", l.Machines.Len(), billed)
	}
}

func TestMachineDenialsExpireWithCertificates(t *testing.T) {
	l := newPoolLog(t)
	l.accept(poolRegistration("b", "b"), state.RemoveHost{Name: "b"})
	for range 5 {
		l.now = l.now.Add(13 * time.Hour)
		name := l.join()
		l.accept(state.RemoveHost{Name: name}, state.ForgetMachine{Name: name})
	}
	if _, denied := l.Denied.Get("b"); !denied || l.Denied.Len() != 3 {
		t.Errorf("got %d denials, want those of b and the last two machines", l.Denied.Len())
	}
}

func TestMachineFailuresBackOff(t *testing.T) {
	l := newLargePoolLog(t)
	for _, want := range []time.Duration{30 * time.Second, time.Minute, time.Hour} {
		for _, name := range []string{l.order(), l.order()} {
			l.accept(state.ConfirmMachine{Name: name}, state.DeleteMachine{Name: name, Failed: true}, state.ForgetMachine{Name: name})
		}
		if got := l.Pool.Retry.Sub(l.Pool.FailedAt); got != want {
			t.Fatalf("the backoff is %s, want %s", got, want)
		}
		l.reject(state.RequestMachine{}, "retries in")
		if err := l.CanRequestMachine(l.now, true); err != nil {
			t.Error(err)
		}
		l.now = l.Pool.Retry
	}
	if l.join(); l.Pool.Failures != 0 {
		t.Errorf("%d failures remain after a join", l.Pool.Failures)
	}
}

func TestRemovedPoolKeepsItsProvider(t *testing.T) {
	l := newPoolLog(t)
	name := l.join()
	for n := range 15 {
		l.reject(l.revise(poolSpec("other")), "cannot change")
		l.accept(l.revise(spec(fmt.Sprint(n))), state.FinishRollout{Revision: l.Spec.Revision + 1})
	}
	l.reject(state.ClosePool{}, "still in use")
	l.accept(state.RemoveHost{Name: name}, state.ForgetMachine{Name: name}, state.ClosePool{})
	if l.PoolSpec().HostPool != nil {
		t.Error("the closed pool is retained")
	}
}

func TestAutomaticRollbackToAnotherProviderPauses(t *testing.T) {
	l := newPoolLog(t)
	next := poolSpec("other")
	next.Services = spec("2").Services
	l.accept(l.revise(next))
	l.join()
	l.accept(state.RollBack{Revision: 2, To: 1, Failed: true})
	if !l.Rollout.Paused || l.Spec.Revision != 2 {
		t.Errorf("revision %d is active, with the rollout %+v", l.Spec.Revision, l.Rollout)
	}
}

func TestMachinesThatAreLostEarlyBackOff(t *testing.T) {
	l := newLargePoolLog(t)
	lose := func(name string) {
		l.accept(state.LoseHost{Name: name}, state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name})
	}
	for range 3 {
		old := l.join()
		l.now = l.now.Add(40 * time.Minute)
		lose(old)
	}
	for range 2 {
		for _, name := range []string{l.join(), l.join()} {
			lose(name)
		}
	}
	third, booting := l.join(), l.order()
	lose(third)
	l.accept(l.admission(booting, booting, booting), poolRegistration(booting, booting))
	l.now = l.now.Add(50 * time.Minute)
	l.reject(state.RequestMachine{}, "soon after they join")

	l.now = l.Pool.Retry
	lose(l.join())
	l.reject(state.RequestMachine{}, "soon after they join")

	l.now = l.now.Add(3 * time.Hour)
	lose(l.join())
	l.accept(state.RequestMachine{})
}

func TestSiteThatOnlyPoolHostsRejectBlocksNoRouteChange(t *testing.T) {
	l := newPoolLog(t)
	ready, draining := state.Instance{Service: "web", Phase: state.Ready}, state.Instance{Service: "web", Phase: state.Draining}
	for _, host := range []string{l.join(), "a"} {
		l.accept(state.ConfirmRoutes{Host: host, Rejected: map[string]string{"web": "cannot load certificate"}})
		routed, unrouted, stale := ready.RoutedIn(l.Cluster), l.Unrouted(draining, "a"), state.StaleSite(l.Cluster, "web", "a")
		if want := l.InPool(host); routed != want || unrouted != want || stale == want {
			t.Errorf("rejected by %s: routed %v, unrouted %v, stale %v", host, routed, unrouted, stale)
		}
	}
}
