package pool

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func (f *fixture) Verify(context.Context, []state.Host) error { return f.call("verify", func() {}) }

func (f *fixture) check(_ context.Context, _ state.Cluster, _ state.Host, check state.MachineCheck) (string, error) {
	return "", f.call(string(check), func() {})
}

func (f *fixture) requestKept() string {
	last := f.state().LastEvent
	f.Must(f.t, state.RequestMachine{Rehearsal: true, Keep: true})
	return f.state().EventsAfter(last)[0].Host
}

func (f *fixture) expectPassed(want ...string) {
	f.t.Helper()
	var got []string
	for e := range f.state().Events.Values() {
		if e.Kind == state.EventMachineChecked {
			got = append(got, e.Object)
		}
	}
	if !slices.Equal(got, want) {
		f.t.Errorf("passed %q, want %q", got, want)
	}
}

func TestRehearsalStopsAtTheCheckThatFails(t *testing.T) {
	checks := []string{"docker", "image", "container", "ports"}
	for n, check := range checks {
		withFixture(t, func(f *fixture) {
			f.fail(check)
			f.join(f.request(true))
			f.expect(30*time.Second, "", 0)
			f.expectError("cannot pass the " + check + " check: injected")
			f.expectPassed(checks[:n]...)
		})
	}
}

func TestNextLeaderContinuesTheChecks(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("ports")
		f.join(f.request(true))
		f.expect(time.Second, "draining", 1)
		f.fail("")
		f.elect("original")
		f.expect(10*time.Second, "", 0)
		f.expectError("")
		f.expectPassed("docker", "image", "container", "ports")
	})
}

func TestHostThatIsLostDuringTheChecksFailsTheRehearsal(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("image")
		name := f.join(f.request(true))
		f.expect(time.Second, "draining", 1)
		f.Must(f.t, state.LoseHost{Name: name})
		f.expect(5*time.Second, "", 0)
		f.expectError("lost before the image check")
	})
}

func TestOnlyRehearsalsVerifyTheSettings(t *testing.T) {
	withFixture(t, func(f *fixture) {
		f.fail("verify")
		f.join(f.request(false))
		f.request(true)
		f.expect(5*time.Second, "joined", 1)
		f.expectCalls("create", 1)
		f.expectError("cannot order a machine: injected")
	})
}

func TestKeptMachineRemainsUntilItsTimeIsUp(t *testing.T) {
	for failing, want := range map[string]string{"": "", "ports": "ports check", "probe": "cannot reach"} {
		withFixture(t, func(f *fixture) {
			f.fail(failing)
			name := f.join(f.requestKept())
			if failing == "probe" {
				f.expect(time.Second, "draining", 1)
				f.Must(f.t, state.LoseHost{Name: name})
			}
			f.expect(state.KeepMachineFor-time.Minute, "draining", 1)
			f.expectError(want)
			f.expect(2*time.Minute, "", 0)
		})
	}
}

func TestMachineThatNeverJoinsIsKeptAndTheErrorNamesTheAddress(t *testing.T) {
	withFixture(t, func(f *fixture) {
		a, _ := f.state().Hosts.Get("a")
		f.Must(f.t, state.RegisterHost{Name: "a", Server: a.Server, Peer: "10.0.0.2:7946", Format: state.Format})
		f.requestKept()
		f.expect(time.Hour, "requested", 1)
		f.expectError("cannot reach 10.0.0.2:7946; check its private network")
		if n := f.state().Tokens.Len(); n != 0 {
			f.t.Errorf("%d join tokens remain", n)
		}
		f.expect(state.KeepMachineFor, "", 0)
	})
}

func TestKeptMachineCanBeDeletedEarly(t *testing.T) {
	for _, end := range []func(name string) state.Command{
		func(name string) state.Command { return state.RemoveHost{Name: name} },
		func(name string) state.Command { return state.DrainHost{Name: name} },
		func(string) state.Command { return state.SetSpec{Spec: state.Spec{Hash: "2"}, Base: 1} },
	} {
		withFixture(t, func(f *fixture) {
			name := f.join(f.requestKept())
			f.expect(time.Minute, "draining", 1)
			f.Must(f.t, end(name))
			f.expect(10*time.Second, "", 0)
		})
	}
}

func TestMachineThatVanishesWhileBootingFailsEarly(t *testing.T) {
	for _, c := range []struct {
		rehearsal     bool
		after, within time.Duration
	}{
		{true, 20 * time.Second, 30 * time.Second},
		{false, 70 * time.Second, 70 * time.Second},
		// No list has shown it, and the provider may be late.
		{false, 20 * time.Second, 130 * time.Second},
	} {
		withFixture(t, func(f *fixture) {
			name := f.request(c.rehearsal)
			time.Sleep(c.after)
			f.vanish(name)
			f.expect(c.within, "", 0)
			f.expectError("disappeared while it was booting")
		})
	}
}

func TestMachineThatIsListedLateHasNotVanished(t *testing.T) {
	withFixture(t, func(f *fixture) {
		name := f.request(true)
		f.vanish(name)
		f.expect(100*time.Second, "requested", 0)
		f.appear(name)
		f.expect(5*time.Minute, "requested", 1)
	})
}
