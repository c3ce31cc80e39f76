package pool

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// fixture is a leader with a pool of up to two machines, and its provider.
type fixture struct {
	*replicatest.Cluster
	t      *testing.T
	resign func()

	mu      sync.Mutex
	exists  map[string]bool
	failing string
	// ahead is the host whose Raft log is longer than the leader's.
	ahead string
	calls map[string]int
}

func withFixture(t *testing.T, test func(f *fixture)) { withPoolSince(t, state.Format, test) }

// withPoolSince is withFixture for a pool that was added under a state format. The host has been upgraded since.
func withPoolSince(t *testing.T, format int, test func(f *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{Cluster: replicatest.New(t, "a"), t: t, resign: func() {}, exists: map[string]bool{}, calls: map[string]int{}}
		ca, err := pki.NewAuthority("tested", time.Now())
		if err != nil {
			t.Fatal(err)
		}
		spec := state.Spec{Hash: "1", HostPool: &state.HostPool{Max: 2, JoinWithin: 10 * time.Minute}}
		f.Must(t, state.RegisterHost{Name: "a", Server: "a", Format: format})
		f.Must(t, state.OpenCluster{Authority: state.Authority{Cert: string(ca.Cert), Key: string(ca.Key)}}, state.SetSpec{Spec: spec})
		f.Must(t, state.RegisterHost{Name: "a", Server: "a", Format: state.Format})
		f.elect("original")
		defer func() { f.resign() }()
		test(f)
	})
}

// elect replaces the leader.
func (f *fixture) elect(fingerprint string) {
	f.resign()
	m := Manager{
		Host: "a", Fingerprint: fingerprint, Cluster: f, Log: f, Logger: slog.New(slog.DiscardHandler),
		Open:     func(state.Spec, string) (Provider, error) { return f, nil },
		UserData: func(state.Cluster, string, pki.Token) ([]byte, error) { return nil, f.call("prepare", func() {}) },
		HandOver: func(context.Context, string) error { return f.call("handover", func() {}) },
		Check:    f.check,
		Probe: func(_ context.Context, h state.Host) (ahead bool, err error) {
			err = f.call("probe", func() { ahead = h.Name == f.ahead })
			return ahead, err
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wg sync.WaitGroup
	claim := func(ctx context.Context) error { return follow.Watch(ctx, m.Cluster, m.Claim) }
	for _, loop := range []func(context.Context) error{claim, m.Lead} {
		wg.Go(func() {
			if err := loop(ctx); !errors.Is(err, context.Canceled) {
				f.t.Errorf("a loop exited with %v", err)
			}
		})
	}
	f.resign = func() { cancel(); wg.Wait() }
	synctest.Wait()
}

func (f *fixture) locked(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fixture) call(verb string, effect func()) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.calls[verb]++; f.failing == verb {
		return errors.New("injected")
	}
	effect()
	return nil
}

func (f *fixture) Create(ctx context.Context, name string, _ []byte) error {
	return errors.Join(f.call("create", func() { f.exists[name] = true }), ctxtime.Sleep(ctx, 5*time.Second))
}

func (f *fixture) Delete(_ context.Context, name string) error {
	return f.call("delete", func() { delete(f.exists, name) })
}

func (f *fixture) List(context.Context) (names []string, err error) {
	err = f.call("list", func() { names = slices.Collect(maps.Keys(f.exists)) })
	return names, err
}

func (f *fixture) fail(verb string)   { f.locked(func() { f.failing = verb }) }
func (f *fixture) appear(name string) { f.locked(func() { f.exists[name] = true }) }
func (f *fixture) vanish(name string) { f.locked(func() { delete(f.exists, name) }) }

func (f *fixture) orphan() string { return f.state().MachinePrefix() + "00000000" }

func (f *fixture) state() state.Cluster {
	synctest.Wait()
	c, _ := f.Current()
	return c
}

func (f *fixture) request(rehearsal bool) string {
	last := f.state().LastEvent
	f.Must(f.t, state.RequestMachine{Rehearsal: rehearsal})
	return f.state().EventsAfter(last)[0].Host
}

func (f *fixture) join(name string) string {
	time.Sleep(10 * time.Second)
	token, _, _ := f.state().Tokens.First()
	f.Must(f.t, state.Admit{Token: token, Server: name, Host: name, Serial: name},
		state.RegisterHost{Name: name, Server: name, Format: state.Format})
	return name
}

// expect waits, and then checks the phases of the state's machines and the number of the provider's.
func (f *fixture) expect(after time.Duration, phases string, existing int) {
	f.t.Helper()
	time.Sleep(after)
	var got []string
	for m := range f.state().Machines.Values() {
		got = append(got, string(m.Phase))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if strings.Join(got, " ") != phases || len(f.exists) != existing {
		f.t.Fatalf("got the phases %q and the machines %v, want %q and %d machines", got, f.exists, phases, existing)
	}
}

func (f *fixture) expectCalls(verb string, want int) {
	f.t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.calls[verb] != want {
		f.t.Errorf("%s was called %d times, want %d", verb, f.calls[verb], want)
	}
}

func (f *fixture) expectError(want string) {
	f.t.Helper()
	p := f.state().Pool
	if got := p.Error + p.ProviderError; !strings.Contains(got, want) || (want == "" && got != "") {
		f.t.Errorf("the pool's error is %q, want %q", got, want)
	}
}

func TestCreatesImmediatelyAndDeletesMachinesThatNeverJoin(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.Must(f.t, state.RequestMachine{}, state.RequestMachine{})
		f.expect(0, "requested requested", 2)
		f.expect(9*time.Minute+30*time.Second, "requested requested", 2)
		f.expectCalls("list", 10)
		f.expect(time.Minute, "", 0)
		f.expectError("did not join within 10")
	})
}

func TestFailedCreateHoldsItsSlot(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("create")
		late, _ := f.request(false), f.request(false)
		f.expect(110*time.Second, "deleting deleting", 0)
		f.expectError("cannot create")
		f.appear(late)
		f.expect(25*time.Second, "", 0)
	})
}

func TestListDecidesFailedCreate(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("create")
		name := f.request(false)
		f.appear(name)
		f.join(name)
		f.expect(time.Minute, "joined", 1)
	})
}

func TestElectionDuringCreate(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.request(false)
		f.vanish(f.request(false))
		f.elect("original")
		f.expect(20*time.Second, "requested deleting", 1)
		f.expectCalls("create", 2)
		f.expectError("")
	})
}

func TestElectionDuringDelete(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("delete")
		f.Must(f.t, state.DrainMachine{Name: f.join(f.request(false))})
		f.expect(time.Minute, "deleting", 1)
		f.expectCalls("handover", 1)
		f.expectError("cannot delete")
		f.fail("")
		f.elect("original")
		f.expect(3*time.Second, "", 0)
		f.expectError("")
	})
}

func TestFailingHandOverDelaysDeletionButNotCreation(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("handover")
		f.Must(f.t, state.DrainMachine{Name: f.join(f.request(false))})
		f.join(f.request(false))
		f.expect(9*time.Minute, "draining joined", 2)
		f.expect(time.Minute, "joined", 1)
	})
}

func TestLostHostsAreDeleted(t *testing.T) {
	withFixture(t, func(f *fixture) {
		lost, deleted := f.join(f.request(false)), f.join(f.request(false))
		f.vanish(deleted)
		f.Must(f.t, state.LoseHost{Name: lost}, state.LoseHost{Name: deleted})
		f.expect(9*time.Minute, "joined", 1)
		f.expect(2*time.Minute, "", 0)
	})
}

func TestOrphansNeedTwoListsAndCountTowardMax(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.appear(f.orphan())
		f.appear("pool-another-00000000")
		f.elect("original")
		f.fail("list")
		f.Must(f.t, state.RequestMachine{}, state.RequestMachine{})
		f.expect(3*time.Minute, "requested requested", 3)
		f.expectCalls("delete", 0)
		f.expectError("cannot list")
		f.fail("")
		f.expect(2*time.Minute, "requested requested", 3)
		f.expectCalls("delete", 1)
		f.expectCalls("create", 2)
	})
}

func TestNothingIsCreatedWithoutListOrUserData(t *testing.T) {
	for _, verb := range []string{"list", "prepare"} {
		withFixture(t, func(f *fixture) {
			f.fail(verb)
			f.elect("original")
			f.request(true)
			f.expect(5*time.Second, "", 0)
			f.expectCalls("create", 0)
			f.expectError("cannot " + verb)
		})
	}
}

func TestUnlistedHostIsNotForgotten(t *testing.T) {
	withFixture(t, func(f *fixture) {
		name := f.join(f.request(false))
		f.expect(5*time.Second, "joined", 1)
		f.vanish(name)
		f.Must(f.t, state.DrainMachine{Name: name})
		f.expect(20*time.Minute, "draining", 0)
		f.expectError("does not list")
	})
}

func TestCloneDeletesNothingUntilReconciled(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.Must(f.t, state.LoseHost{Name: f.join(f.request(false))})
		f.elect("clone")
		f.appear(f.orphan())
		f.expect(20*time.Minute, "joined", 2)
		f.Must(f.t, state.ReconcileBackups{By: "root"})
		f.expect(time.Minute, "", 0)
	})
}

func TestRehearsalDeletesItsMachine(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.join(f.request(true))
		f.expect(5*time.Second, "", 0)
		f.expectError("")
	})
}

func TestRemovedPoolDeletesItsMachines(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.join(f.request(false))
		f.request(false)
		f.Must(f.t, state.SetSpec{Spec: state.Spec{Hash: "2"}, Base: 1})
		f.expect(10*time.Second, "", 0)
		if f.state().PoolSpec().HostPool != nil {
			f.t.Error("the pool is not closed")
		}
	})
}

func TestRemovedPoolWaitsForItsMachineToBeListed(t *testing.T) {
	withFixture(t, func(f *fixture) {
		name := f.request(false)
		f.vanish(name)
		time.Sleep(6 * time.Second)
		f.Must(f.t, state.SetSpec{Spec: state.Spec{Hash: "2"}, Base: 1})
		f.expect(15*time.Second, "deleting", 0)
		f.appear(name)
		f.expect(15*time.Second, "", 0)
	})
}

func TestRehearsalFailsIfItsMachineIsUnreachable(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("probe")
		name := f.join(f.request(true))
		f.expect(10*time.Second, "draining", 1)
		f.Must(f.t, state.LoseHost{Name: name})
		f.expect(5*time.Second, "", 0)
		f.expectError("cannot reach")
	})
}

func TestHostThatOutlivedARestoreIsDeleted(t *testing.T) {
	withFixture(t, func(f *fixture) {
		name, _ := f.join(f.request(false)), f.join(f.request(false))
		f.locked(func() { f.ahead = name })
		f.elect("restored")
		f.expect(time.Minute, "joined joined", 2)
		f.locked(func() { f.ahead = "" })
		f.Must(f.t, state.ReconcileBackups{By: "root"})
		f.expect(time.Minute, "joined", 1)
		if f.state().InPool(name) {
			f.t.Error("the wrong machine was deleted")
		}
	})
}
