package agent_test

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// hookLog models hooks whose commands are "NAME DURATION", or "NAME fail".
type hookLog struct {
	mu      sync.Mutex
	started []string
}

func (l *hookLog) run(ctx context.Context, _ string, h state.Hook, output io.Writer) (int, error) {
	l.mu.Lock()
	l.started = append(l.started, h.Command[0])
	l.mu.Unlock()
	if lasts, err := time.ParseDuration(h.Command[1]); err == nil {
		return 0, ctxtime.Sleep(ctx, lasts)
	}
	_, err := fmt.Fprint(output, "denied for hunter2")
	return 3, err
}

func (l *hookLog) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.started, " ")
}

func hooksOf(commands string) (all []state.Hook) {
	for command := range strings.SplitSeq(commands, ",") {
		if command != "" {
			all = append(all, state.Hook{Command: strings.Fields(command), Environment: []string{"PASSWORD=hunter2"}})
		}
	}
	return all
}

// withHooks runs a test on a host where a service has hooks. wants checks the hooks that have started.
func withHooks(t *testing.T, service, postStart, preStop string, test func(r *rig, wants func(started string))) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var log hookLog
		r := newRig(t, behaving(agenttest.Behaviour{StopTakes: 5 * time.Second}), agenttest.BalancerOptions{})
		r.runHook = log.run
		defer r.end()
		r.deploy(service, func(s *state.Service) {
			s.Container.PostStart, s.Container.PreStop = hooksOf(postStart), hooksOf(preStop)
		})
		r.start()
		test(r, func(started string) {
			t.Helper()
			if log.String() != started {
				t.Errorf("these hooks have started: %q, want %q", &log, started)
			}
		})
	})
}

func TestPostStartRunsOnceBeforeReadiness(t *testing.T) {
	withHooks(t, "web", "a 10s,b 10s", "", func(r *rig, wants func(string)) {
		id := r.place("web", 1)
		time.Sleep(15 * time.Second)
		if wants("a b"); r.phase(id) != state.Starting {
			t.Errorf("the instance is %s during its hooks", r.phase(id))
		}
		// Neither an election nor another revision repeats the hooks.
		r.state.lead(false)
		r.deploy("db", nil)
		time.Sleep(20 * time.Second)
		r.state.lead(true)
		r.until(5*time.Second, "ready", func() bool { return r.phase(id) == state.Ready })
		wants("a b")
	})
}

func TestRestartedDaemonRepeatsOnlyUnfinishedHooks(t *testing.T) {
	withHooks(t, "web", "up 10s", "down 10s", func(r *rig, wants func(string)) {
		restartAfter := func(d time.Duration) {
			time.Sleep(d)
			r.stop(agenttest.ErrKilled)
			r.start()
		}
		id := r.place("web", 1)
		restartAfter(5 * time.Second)
		r.until(time.Minute, "ready", func() bool { return r.phase(id) == state.Ready })
		r.state.must(t, state.Drain{ID: id})
		restartAfter(5 * time.Second)
		if len(r.did(agenttest.Stopping)) > 0 {
			t.Error("the stop signal was sent during the hook")
		}
		r.until(time.Minute, "signaled", func() bool { return len(r.did(agenttest.Stopping)) > 0 })
		restartAfter(time.Second)
		r.until(time.Minute, "gone", func() bool { return r.phase(id) == "" })
		wants("up up down down")
	})
}

func TestFailedPostStartFailsAStatelessInstance(t *testing.T) {
	for hook, want := range map[string]string{"a fail": "a exited with code 3: ", "a 1h": "a did not finish within 1m"} {
		withHooks(t, "web", hook+",b 1s", "", func(r *rig, wants func(string)) {
			id := r.place("web", 1)
			r.until(2*time.Minute, "gone", func() bool { return r.phase(id) == "" })
			failed := proposed[state.Fail](r.state)
			if len(failed) != 1 || !strings.Contains(failed[0].Reason, want) || strings.Contains(failed[0].Reason, "hunter2") {
				t.Errorf("got %+v, want %q without the password", failed, want)
			}
			wants("a")
		})
	}
}

func TestPostStartNeverKillsAStatefulInstance(t *testing.T) {
	withHooks(t, "db", "a 1s,b 1h", "", func(r *rig, _ func(string)) {
		id := r.place("db", 1)
		time.Sleep(10 * time.Minute)
		i, events := r.instance(id), r.events(state.EventHookFailed)
		if i.Phase != state.Starting || !strings.Contains(i.SlowStart, "post_start") || len(events) != 0 {
			t.Errorf("%+v, with the events %+v", i, events)
		}
		// The hook does not delay a stop.
		r.state.must(t, state.Drain{ID: id})
		r.until(10*time.Second, "gone", func() bool { return r.phase(id) == "" })
	})
}

// A hook such as createdb fails at every start but the first.
func TestFailingPostStartIsRetriedUntilAStatefulInstanceIsHealthy(t *testing.T) {
	withHooks(t, "db", "a fail", "", func(r *rig, _ func(string)) {
		r.recovering.Store(true)
		id := r.place("db", 1)
		time.Sleep(10 * time.Minute)
		if events := r.events(state.EventHookFailed); r.phase(id) != state.Starting || len(events) != 1 {
			t.Errorf("during its recovery, the instance is %s, with the events %+v", r.phase(id), events)
		}
		r.recovering.Store(false)
		r.until(time.Minute, "ready", func() bool { return r.phase(id) == state.Ready })
		if events := r.events(state.EventHookFailed); len(events) != 2 || len(r.did(agenttest.Stopping)) > 0 {
			t.Errorf("events %+v\n%s", events, r.dump())
		}
	})
}

// closedByHook is a container whose pre_stop hook closes its connections.
type closedByHook struct{ closed *atomic.Bool }

func (closedByHook) Jobs(int) ([]string, error) { return nil, nil }

func (w closedByHook) Clients(int) (int, error) {
	if w.closed.Load() {
		return 0, nil
	}
	return 1, nil
}

func TestConnectionsThatPreStopClosesAreNotInterrupted(t *testing.T) {
	withHooks(t, "web", "", "a 1s", func(r *rig, _ func(string)) {
		i := r.ready("web", 1)
		r.stop(nil)
		var closed atomic.Bool
		r.work = closedByHook{&closed}
		r.runHook = func(context.Context, string, state.Hook, io.Writer) (int, error) {
			closed.Store(true)
			return 0, nil
		}
		r.start()
		time.Sleep(time.Second)
		r.connect(i.Address, 1)
		r.remove(i)
		if got := r.events(state.EventWorkInterrupted); len(got) > 0 || !closed.Load() {
			t.Errorf("the hook has run: %v, events: %+v", closed.Load(), got)
		}
	})
}

func TestFailedPreStopDoesNotPreventTheStop(t *testing.T) {
	for _, hook := range []string{"a fail", "a 1h"} {
		withHooks(t, "web", "", hook+",b 1s", func(r *rig, wants func(string)) {
			r.remove(r.ready("web", 1))
			// The grace period starts after the hook.
			if wants("a"); len(r.events(state.EventHookFailed)) != 1 || len(r.events(state.EventInstanceKilled)) > 0 {
				t.Errorf("%s: failures %+v, kills %+v", hook, r.events(state.EventHookFailed), r.events(state.EventInstanceKilled))
			}
		})
	}
}

func TestPreStopWaitsForConnectionsAndUnpauses(t *testing.T) {
	withHooks(t, "web", "", "a 1s", func(r *rig, wants func(string)) {
		i := r.ready("web", 1)
		r.connect(i.Address, 1)
		if err := r.engine.PauseByHand(i.Container, true); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		r.state.must(t, state.Drain{ID: i.ID})
		time.Sleep(drainTime / 2)
		wants("")
		r.until(time.Minute, "gone", func() bool { return r.phase(i.ID) == "" })
		var kinds []agenttest.DeedKind
		for _, d := range r.did(agenttest.Unpaused, agenttest.Stopping) {
			kinds = append(kinds, d.Kind)
		}
		if wants("a"); !slices.Equal(kinds, []agenttest.DeedKind{agenttest.Unpaused, agenttest.Stopping}) {
			t.Errorf("got %v", kinds)
		}
	})
}

func TestPreStopDoesNotRunAfterAnExit(t *testing.T) {
	withHooks(t, "web", "", "a 1s", func(r *rig, wants func(string)) {
		i := r.ready("web", 1)
		r.engine.StopByHand(i.Container)
		r.until(time.Minute, "gone", func() bool { return r.phase(i.ID) == "" })
		wants("")
	})
}

func TestPostStartOfARevivedStatefulInstanceIsRetried(t *testing.T) {
	withHooks(t, "db", "a 1s", "", func(r *rig, _ func(string)) {
		i := r.ready("db", 1)
		r.stop(nil)
		var partitioned, succeeded atomic.Bool
		accepts := time.Now().Add(20 * time.Second)
		r.connected = func() bool { return !partitioned.Load() }
		r.runHook = func(context.Context, string, state.Hook, io.Writer) (int, error) {
			if time.Now().Before(accepts) {
				return 1, nil
			}
			succeeded.Store(true)
			return 0, nil
		}
		r.start()
		time.Sleep(time.Second)
		partitioned.Store(true)
		time.Sleep(time.Second)
		r.engine.Crash(i.Container, 1)
		r.until(time.Minute, "the hook has succeeded", succeeded.Load)
	})
}
