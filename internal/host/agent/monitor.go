package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// Health check timing. A starting instance is polled frequently, because any
// delay is lost capacity. A ready instance is checked at its service's
// interval, and more often after a failure.
const (
	startFirst   = 10 * time.Millisecond
	startLongest = 250 * time.Millisecond
	// Checks that reach an application count against its rate limit. Their interval grows to
	// 1/warmingDivisor of the time since its first response, up to warmingLongest.
	warmingDivisor = 10
	warmingLongest = 2 * time.Second
	// relistStarting is the interval at which containers are relisted while a
	// container's Docker health check has not passed yet.
	relistStarting = 5 * time.Second
	steadyEvery    = 30 * time.Second
	suspectEvery   = time.Second
	// The default numbers of consecutive checks that make an instance
	// unhealthy, and healthy again.
	defaultFall = 3
	defaultRise = 2
)

// monitors runs the health checks of this host's instances, with one goroutine
// per instance and phase.
type monitors struct {
	agent   *Agent
	wg      sync.WaitGroup
	running map[monitorKey]context.CancelFunc
}

type monitorKey struct {
	instance  string
	phase     state.Phase
	container string
	// spec is the compose file's revision, since an edit may change the check.
	spec uint64
	// stateful changes without a new revision when a volume of the image is recorded.
	stateful bool
}

func newMonitors(a *Agent) *monitors {
	return &monitors{agent: a, running: map[monitorKey]context.CancelFunc{}}
}

// follow starts and stops health checks to match the state.
func (m *monitors) follow(ctx context.Context, c state.Cluster, l Local) {
	wanted := map[monitorKey]bool{}
	for _, container := range l.Containers {
		i, ok := c.Instances.Get(container.Instance)
		if !ok || i.Host != l.Host || i.Container != container.ID {
			continue
		}
		if !container.Running {
			// If the container is restarted, the earlier checks say nothing about its new process.
			m.agent.view.unmark(i.ID)
			continue
		}
		if (i.Phase != state.Starting && i.Phase != state.Ready) || state.AwaitsPostStart(c, i) {
			continue
		}
		if i.Returning() || (i.Role == state.RoleSpare && i.Phase == state.Ready) {
			// Unparking runs its own check, and an instance being parked needs
			// none.
			continue
		}
		// An old instance may not serve the health check of the new definition.
		s, ok := c.OwnDefinition(i)
		if !ok {
			s, ok = c.ServiceOf(i)
		}
		if !ok {
			continue
		}
		s.Stateful = c.HoldsData(i)
		key := monitorKey{i.ID, i.Phase, container.ID, c.For(i.Service).Spec.Revision, s.Stateful}
		wanted[key] = true
		if m.running[key] != nil {
			continue
		}
		m.running[key] = m.start(ctx, s, i, container)
	}
	for key, cancel := range m.running {
		if !wanted[key] {
			cancel()
			delete(m.running, key)
		}
	}
}

// start starts checking an instance.
func (m *monitors) start(ctx context.Context, s state.Service, i state.Instance, c Container) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	m.wg.Go(func() {
		if i.Phase == state.Starting {
			m.agent.awaitReady(ctx, s, i, c)
		} else {
			m.agent.reportRedirect(ctx, s, c)
			m.agent.monitorReady(ctx, s, i, c)
		}
	})
	return cancel
}

func (m *monitors) stop() {
	for _, cancel := range m.running {
		cancel()
	}
	m.wg.Wait()
}

// check checks an instance's health once. It uses the daemon's probe if one applies, and
// otherwise the container's Docker health check. Without either, a running container is healthy.
// A job is judged by its exit code alone: it usually runs the image of a server, and would fail
// that server's check.
func (a *Agent) check(ctx context.Context, s state.Service, c Container) error {
	if s.Once() {
		return nil
	}
	// A restarted container has a new process, and another container may have its former address.
	if now, _ := a.view.get(c.Instance); now.ID == c.ID && now.PID != 0 {
		c = now
	}
	applies, err := a.Prober.Probe(ctx, s, c)
	if applies {
		return err
	}
	return a.dockerHealth(c)
}

// dockerHealth returns an error if a container has a Docker health check that Docker does not report as passing.
func (a *Agent) dockerHealth(c Container) error {
	if now, ok := a.view.get(c.Instance); ok {
		c = now
	}
	switch c.Health {
	case HealthNone, HealthHealthy:
		return nil
	case HealthStarting:
		// The health event may have been lost.
		a.view.listBy(time.Now().Add(relistStarting))
	}
	return dockerVerdict(c.Health)
}

// dockerVerdict is the result of a Docker health check that does not pass.
type dockerVerdict HealthStatus

func (v dockerVerdict) Error() string { return "its Docker health check reports " + string(v) }

// isMisconfigured reports whether a failed check shows an application that has started, but not as the check
// expects. Docker may call a stateful instance unhealthy while it recovers its data.
func isMisconfigured(s state.Service, check error) bool {
	if verdict, ok := errors.AsType[dockerVerdict](check); ok {
		return HealthStatus(verdict) != HealthStarting && !s.Stateful
	}
	var failure interface{ Misconfigured() bool }
	return errors.As(check, &failure) && failure.Misconfigured()
}

// passDockerCheck returns an error unless the Docker health check of a starting instance passes. A failure of that
// check replaces a stateless instance, even if the daemon's probe succeeds. pending is set with an error if
// Docker has no verdict yet. An internal service waits for that check even if it is stateful, as its callers expect.
func (a *Agent) passDockerCheck(ctx context.Context, s state.Service, c Container) (pending bool, err error) {
	if s.Once() || (s.Stateful && !s.IsInternal()) {
		return false, nil
	}
	err = a.dockerHealth(c)
	if now, _ := a.view.get(c.Instance); err == nil || now.Health != HealthStarting {
		return false, err
	}
	if a.RunHook == nil || len(c.HealthCommand) == 0 {
		return true, err
	}
	// Docker first runs the check after a whole interval.
	ctx, cancel := context.WithTimeout(ctx, c.HealthTimeout)
	defer cancel()
	switch code, err := a.RunHook(ctx, c.ID, state.Hook{Command: c.HealthCommand}, io.Discard); {
	case err != nil:
		return true, fmt.Errorf("its Docker health check did not complete: %w", err)
	case code != 0:
		return true, fmt.Errorf("its Docker health check exits with code %d", code)
	}
	return false, nil
}

func readyTimeout(s state.Service, i state.Instance, c Container) time.Duration {
	if i.Returning() {
		return unparkTimeout
	}
	return startTimeout(s, c)
}

// awaitReady polls an instance until it passes its health check, and reports it ready.
// After the start timeout, the instance fails. A stateful instance may be initializing or recovering its
// data, and a service may have no other hope. Such an instance is reported once, and polling continues.
func (a *Agent) awaitReady(ctx context.Context, s state.Service, i state.Instance, c Container) {
	limit := readyTimeout(s, i, c)
	// Use this host's clock, because the times in the state come from another
	// host.
	deadline := time.Now().Add(limit)
	began := time.Now()
	var slow, reportedMisconfigured bool
	var spared time.Time
	cluster, _ := a.Replica.Current()
	waking := cluster.Waking(i.Service)
	var warming warmUp
	for wait := startFirst; ; wait = min(wait*3/2, startLongest) {
		if waking {
			// Clients are waiting, so polling may add only 5% to the start.
			wait = min(wait, startFirst+time.Since(began)/20)
		}
		// This comes first, so that a sidecar that becomes ready meanwhile gets another check.
		extended := !s.Stateful && a.sidecarStarts(i)
		err := a.check(ctx, s, c)
		warming.record(s, err)
		if err == nil {
			err = a.checkSidecars(i)
		}
		if err == nil && !i.Returning() {
			var pending bool
			if pending, err = a.passDockerCheck(ctx, s, c); pending {
				wait = startLongest
				extended = extended || (s.Update.ReadyWithin == 0 && time.Since(began) < c.StartPeriod+c.RetryPeriod)
			}
		}
		var cmd state.Command
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			cmd = observed(i, state.Ready, c)
		case a.outage.on(time.Now()):
			// Neither published ports nor health checks work without Docker.
			deadline = time.Now().Add(limit)
		case isLocalResourceError(err), !time.Now().After(deadline), extended:
			// It may be ready, or still has time.
		case a.outlastsTimeout(s, i):
			if wrong := isMisconfigured(s, err); !slow || wrong != reportedMisconfigured {
				slow, reportedMisconfigured = a.reportSlowStart(ctx, i, err, wrong), wrong
			}
			wait, spared = suspectEvery, time.Now()
		case time.Since(spared) < limit:
			// Another instance has only just become ready.
			wait = suspectEvery
		default:
			// An unhealthy adopted container is given back, not removed.
			reason := fmt.Sprintf("not ready within %s: %v", limit, err)
			if !i.Returning() && !i.IsAdopted() {
				reason += "; if it needs longer, raise x-deploy.ready_within"
			}
			cmd = state.Fail{ID: i.ID, Phase: state.Starting, Reason: reason, Return: i.IsAdopted()}
		}
		if cmd != nil {
			err := a.report(ctx, cmd)
			if err == nil || ctx.Err() != nil {
				return
			}
			a.Log.WarnContext(ctx, "cannot report, retrying", "instance", i.Name, "err", err)
			wait = startLongest
		}
		if ctxtime.Sleep(ctx, max(wait, warming.interval())) != nil {
			return
		}
	}
}

// warmUp tracks since when a starting site has responded to its checks.
type warmUp struct{ since time.Time }

func (w *warmUp) record(s state.Service, check error) {
	var failure interface{ Responded() bool }
	responded := check == nil || (errors.As(check, &failure) && failure.Responded())
	if responded && s.Ingress != nil && w.since.IsZero() {
		w.since = time.Now()
	}
}

// interval returns the minimum time until the next check.
func (w *warmUp) interval() time.Duration {
	if w.since.IsZero() {
		return 0
	}
	return min(time.Since(w.since)/warmingDivisor, warmingLongest)
}

// reportSlowStart records that an instance has exceeded its start timeout, and reports
// whether that succeeded.
func (a *Agent) reportSlowStart(ctx context.Context, i state.Instance, check error, misconfigured bool) bool {
	c, _ := a.Replica.Current()
	cmd := state.ReportSlowStart{ID: i.ID, Reason: check.Error(), Misconfigured: misconfigured && c.Supports(stateformat.ExactDeploys)}
	err := a.report(ctx, cmd)
	if err != nil && ctx.Err() == nil {
		a.Log.WarnContext(ctx, "cannot report a slow start, retrying", "instance", i.Name, "err", err)
	}
	return err == nil
}

// monitorReady periodically checks a ready instance. It marks the instance
// unhealthy after enough consecutive failures, and healthy again after enough
// consecutive successes.
func (a *Agent) monitorReady(ctx context.Context, s state.Service, i state.Instance, c Container) {
	var h lbconfig.Health
	if s.Ingress != nil {
		h = s.Ingress.Health
	}
	every := cmp.Or(h.Every, steadyEvery)
	fall := cmp.Or(h.Fall, defaultFall)
	rise := cmp.Or(h.Rise, defaultRise)
	wake, forget := a.suspects.of(i.ID)
	defer forget()
	verdict := tally{fall: fall, rise: rise, unhealthy: i.Unhealthy != ""}
	for {
		wait := ctxtime.UntilTick(time.Now(), every)
		if verdict.open() {
			wait = min(suspectEvery, every)
		}
		if sleepUnless(ctx, wait, wake) != nil {
			return
		}
		err := a.check(ctx, s, c)
		if ctx.Err() != nil {
			return
		}
		if isLocalResourceError(err) {
			a.Log.WarnContext(ctx, "cannot run the health check; instance health is unknown", "instance", i.Name, "err", err)
			continue
		}
		if err != nil && a.pausedForBackup(i) {
			continue
		}
		if refused(err) && a.outage.on(time.Now()) {
			// Docker's port-forwarding processes exit with it, so this failure
			// proves nothing. If the container has exited too, withoutEngine
			// detects that, or Docker does once it is back.
			continue
		}
		if err == nil {
			a.view.answered(i.ID)
		} else if a.view.excuses(i.ID, startTimeout(s, c), time.Now()) {
			a.view.listBy(time.Now())
			continue
		}
		verdict.take(err == nil)
		if err != nil {
			a.Log.WarnContext(ctx, "health check failed", "instance", i.Name, "in_a_row", verdict.against, "unhealthy", verdict.unhealthy, "err", err)
			// The container may have exited and the event may have been lost.
			a.view.listBy(time.Now())
		}
		var found Finding
		switch {
		case verdict.unhealthy == (err == nil), !verdict.unhealthy && verdict.open():
			continue // the verdict has not changed yet
		case verdict.unhealthy:
			found = Finding{Why: fmt.Sprintf("it failed %d health checks in a row: %v", fall, err), Slow: timedOut(err)}
		}
		if a.view.mark(i.ID, found) {
			a.poke()
		}
	}
}

// timedOut reports whether a check failed by timing out rather than with a
// response.
func timedOut(err error) bool {
	var waited interface{ Timeout() bool }
	return errors.As(err, &waited) && waited.Timeout()
}

// isLocalResourceError reports whether a check failed because this host ran out of a
// resource, such as file descriptors. Such a failure reveals nothing about the
// target.
func isLocalResourceError(err error) bool {
	for _, cause := range []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOBUFS, syscall.ENOMEM, syscall.EADDRNOTAVAIL} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// tally turns check results into a verdict, which flips after enough
// consecutive contrary results.
type tally struct {
	fall, rise int
	unhealthy  bool
	// against is the current number of consecutive contrary results.
	against int
}

func (t *tally) take(passed bool) {
	if passed != t.unhealthy {
		t.against = 0
		return
	}
	t.against++
	enough := t.fall
	if t.unhealthy {
		enough = t.rise
	}
	if t.against >= enough {
		t.unhealthy = !t.unhealthy
		t.against = 0
	}
}

// open reports whether the next check should run at the short interval.
func (t *tally) open() bool { return t.unhealthy || t.against > 0 }
