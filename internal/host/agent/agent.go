package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/lbconfig"
)

// Reporter commits the agent's observations.
type Reporter interface {
	// Propose commits the commands together. It returns a state.Refusals if
	// some were rejected. After any other error, nothing is known to be
	// committed.
	Propose(ctx context.Context, cmds ...state.Command) error
}

// Prober checks the health of an instance.
type Prober interface {
	// Probe returns nil if the instance passes its check. applies is false if
	// the service has no check that can be run from outside the container.
	Probe(ctx context.Context, s state.Service, c Container) (applies bool, err error)
}

// LoadBalancer is this host's nginx.
type LoadBalancer interface {
	// Apply applies a configuration; see lbconfig/nginx.
	Apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error)
}

// Lifecycle starts, stops and pauses containers.
type Lifecycle interface {
	Runtime
	Parker
}

// Engine is the interface that an agent needs to Docker.
type Engine interface {
	Lifecycle
	Limiter
	Resources
	Watcher
	Tailer
}

// Options holds an agent's dependencies. They are required unless noted
// otherwise.
type Options struct {
	// Host is this host's name in the state, and Address the address on which
	// its instances are published.
	Host    string
	Address string
	Engine  Engine
	Balance LoadBalancer
	Replica follow.Cluster
	Report  Reporter
	Prober  Prober
	// Connections counts the open connections to a published address, to detect
	// when a draining instance is done. If it is nil, the agent waits out the
	// drain time only if nginx has not confirmed the removal.
	Connections func(address string) (int, error)
	// Awaited reports whether any host's nginx has waited for a response from an address for about the default drain
	// time. It may be nil.
	Awaited func(ctx context.Context, address string) bool
	// Leave blocks until other containers no longer use an instance through its service's
	// name, or until end. It may be nil.
	Leave func(ctx context.Context, instance string, end time.Time) error
	// Borrower provides the state for nginx's routes while the host has no leader. It may be nil.
	Borrower Borrower
	// Redirect runs a service's health check, and describes the response if it is a redirect that
	// passes only by default. Otherwise it returns "". It may be nil.
	Redirect func(ctx context.Context, s state.Service, c Container) string
	// Work reads what the stop of an instance interrupts. It may be nil.
	Work WorkReader
	// HasFiles reports whether a directory of a container has any files. If it is nil,
	// emptied storage is not detected.
	HasFiles func(ctx context.Context, container, dir string) (bool, error)
	// LacksWAL reports whether the data of a stopped PostgreSQL container ends before known WAL, and then also
	// the time of its last write. If it is nil, the data is not checked before a start.
	LacksWAL func(ctx context.Context, container string, known state.KnownWAL) (bool, time.Time, error)
	// RunHook runs a post_start or pre_stop command or a health check in a container, and returns its exit
	// code. If it is nil, every hook fails.
	RunHook func(ctx context.Context, container string, h state.Hook, output io.Writer) (exitCode int, err error)
	// SaveLog stores the log of a failed instance, by name, before its container is
	// removed. It may be nil.
	SaveLog func(ctx context.Context, instance, container string) error
	// SaveStoppedLog is like SaveLog, for an instance that has not failed.
	SaveStoppedLog func(ctx context.Context, instance, container string) error
	// ReadLog returns the end of what a container has logged since a time. It may be nil.
	ReadLog func(ctx context.Context, container string, since time.Time) (string, error)
	// Connected reports whether this host's copy of the state can be trusted to
	// be current. If it is nil, the state is always trusted.
	Connected func() bool
	// Now returns the cluster time. If it is nil, this host's clock is used.
	Now func() time.Time
	// Ping checks whether another host's daemon is reachable. It is nil if
	// there are no other hosts.
	Ping func(ctx context.Context, h state.Host) error
	// HostGrace is how long a host may be silent before the leader declares it lost.
	HostGrace time.Duration
	// Dial checks that an instance on another host is reachable by connecting
	// and disconnecting. If it is nil, TCP is used.
	Dial func(ctx context.Context, address string) error
	// Admit lets nginx's /health pass until the next boot. It must be safe to repeat, and may be nil.
	Admit func() error
	// Detours routes around failing instances if nginx cannot. It may be nil.
	Detours Detours
	// ImageFiles supplies the files that nginx serves from images. It may be nil if no site has any.
	ImageFiles ImageFiles
	// Certify supplies the certificates. It may be nil if no site uses TLS.
	Certify Certifier
	// Listen and Status are as in lbconfig.Config. Listen is the default if the
	// compose file sets none.
	Listen []string
	Status string
	// Pages is the address at which the daemon serves public pages, or empty
	// for none.
	Pages string
	Log   *slog.Logger
}

// Agent makes one host follow the state.
type Agent struct {
	Options
	// redirects serializes reportRedirect.
	redirects sync.Mutex

	view  *view
	ports *ports
	// wake triggers another pass of the loop. It has a buffer of one.
	wake chan struct{}
	// launches limits the number of containers created concurrently.
	launches *starter
	// sideLaunches does the same for side projects, whose image pulls must not delay the main project.
	sideLaunches *starter
	prepare      preparer
	// interrupted is the set of the instance names whose last launch has met an outage of Docker.
	interrupted sync.Map
	// reach tracks which instances on other hosts are unreachable.
	reach   *reacher
	fitness fitness
	// suspects holds the instances to check ahead of schedule.
	suspects suspicions
	outage   outage
	// ooms holds the IDs of the instances in which a process was killed for memory.
	ooms chan string
}

// New returns an agent. Call Run to start it.
func New(o Options) *Agent {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Dial == nil {
		o.Dial = dial
	}
	return &Agent{
		Options:      o,
		reach:        newReacher(),
		view:         newView(),
		ports:        newPorts(),
		wake:         make(chan struct{}, 1),
		ooms:         make(chan string, oomBacklog),
		launches:     newStarter(),
		sideLaunches: newStarter(),
		prepare:      preparer{engine: o.Engine, turn: make(chan struct{}, 1)},
		outage:       outage{since: time.Now()},
	}
}

// Run runs until the context is done. The containers it started keep running.
func (a *Agent) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return a.watch(ctx) })
	g.Go(func() error {
		if err := a.await(ctx, func() bool { return a.isConnected() || a.hasBorrowed() }); err != nil {
			return err
		}
		g.Go(func() error { return newRouter(a).run(ctx) })
		if a.Ping != nil {
			g.Go(func() error { return a.reach.run(ctx, a) })
		}
		if err := a.await(ctx, a.isConnected); err != nil {
			return err
		}
		g.Go(func() error { return withoutEngine{a, map[string]int{}}.run(ctx) })
		g.Go(func() error { return a.reportOOMs(ctx) })
		return a.loop(ctx)
	})
	return g.Wait()
}

// await waits until the state can be trusted for the first time. Until then
// it may be as old as this host's last snapshot, and must not be applied to
// nginx or any container.
func (a *Agent) await(ctx context.Context, isTrusted func() bool) error {
	for !isTrusted() {
		_, changed := a.Replica.Current()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(connectPollInterval):
		}
	}
	return nil
}

// ErrCutOff indicates that this host has no leader and therefore starts and
// stops nothing.
var ErrCutOff = errors.New("this host has no contact with a leader; running containers are unaffected")

func (a *Agent) isConnected() bool { return a.Connected == nil || a.Connected() }

// cutOff returns ErrCutOff if this host is partitioned, and nil otherwise. A cluster with a host below
// the floor counts as a partition, because it commits no failure, so the agent must restart containers itself.
func (a *Agent) cutOff() error {
	if c, _ := a.Replica.Current(); !a.isConnected() || !c.Supports(stateformat.Floor) {
		return ErrCutOff
	}
	return nil
}

// connectPollInterval is the polling interval while waiting for the first connection.
const connectPollInterval = 50 * time.Millisecond

// Containers returns this cluster's containers on this host as last seen.
func (a *Agent) Containers() []Container {
	a.view.mu.Lock()
	defer a.view.mu.Unlock()
	return a.view.sorted()
}

// Listed reports whether Docker has listed the containers, without which Containers is
// incomplete.
func (a *Agent) Listed() bool {
	a.view.mu.Lock()
	defer a.view.mu.Unlock()
	return a.view.synced
}

func (a *Agent) poke() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// watch keeps the view up to date. Docker may restart at any time.
func (a *Agent) watch(ctx context.Context) error {
	const shortest, longest = 100 * time.Millisecond, time.Second
	failures := 0
	lastError := ""
	for {
		connected := false
		err := a.Engine.Watch(ctx, func(e Event) {
			if e.Kind == Connected {
				failures = 0
				lastError = ""
				connected = true
				a.outage.end()
				a.view.watch(time.Now())
				if err := a.relist(ctx); err != nil {
					a.Log.WarnContext(ctx, "cannot list containers", "err", err)
				}
				// A container that exited just before the stream connected may
				// still be listed as running.
				a.view.listBy(time.Now().Add(listLag))
			}
			if e.Kind == OOM {
				a.noteOOM(e.Instance)
			}
			a.view.event(e, time.Now())
			a.poke()
		})
		if ctx.Err() != nil {
			return ctx.Err()
		}
		a.outage.begin(connected, time.Now())
		if text := fmt.Sprint(err); text != lastError {
			lastError = text
			a.Log.WarnContext(ctx, "the Docker event stream closed, retrying", "err", err)
		}
		failures++
		if err := ctxtime.Sleep(ctx, ctxtime.Backoff(failures, shortest, longest)); err != nil {
			return err
		}
	}
}

func (a *Agent) relist(ctx context.Context) error {
	asked := time.Now()
	list, err := a.Engine.List(ctx)
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	a.view.list(list, asked, time.Now())
	return nil
}

// outcome is the result of one operation.
type outcome struct {
	key string
	err error
}

const (
	// listRetryDelay is the interval at which the loop runs without being
	// woken.
	listRetryDelay = time.Second
	// relistEvery is the interval between full container listings, in case an
	// event was lost.
	relistEvery = time.Minute
	// listLag is how long Docker's list may take to show that a container
	// has exited. Delays of 250ms have been observed.
	listLag = time.Second
	// retryAfter is the delay after a failed operation.
	retryAfter = time.Second
	// afterRefusal is the delay after the state rejects a report.
	afterRefusal = 250 * time.Millisecond
)

// loop starts the needed operations, and waits for them before it returns.
func (a *Agent) loop(ctx context.Context) error {
	w := work{done: make(chan outcome), busy: map[string]bool{}, notBefore: map[string]time.Time{}, revived: revivals{}}
	defer w.group.Wait()
	mons := newMonitors(a)
	defer mons.stop()
	phases := phases{}
	var unrouted confirmations
	var cutAt time.Time
	for {
		c, changed := a.Replica.Current()
		now := time.Now()
		local, synced := a.view.local(a.Host, now)
		if a.cutOff() == nil {
			cutAt = time.Time{}
		} else if cutAt.IsZero() {
			cutAt = now
		}
		if synced && c.ID != "" {
			local.Time, local.Seen = a.Now(), phases.look(c, a.Host, now)
			unrouted = unrouted.update(c, a.Host, now)
			local.Unrouted = unrouted
			if !cutAt.IsZero() {
				local.CutOff = max(1, now.Sub(cutAt))
			}
			w.start(ctx, a, c, Diff(c, local), now)
			mons.follow(ctx, c, local)
		}
		if a.view.listDue(now) {
			if err := a.relist(ctx); err != nil && ctx.Err() == nil {
				a.Log.WarnContext(ctx, "cannot list containers", "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-a.wake:
		case <-ctxtime.NextTick(listRetryDelay):
		case o := <-w.done:
			w.ended(ctx, a.Log, o)
		}
	}
}

// work tracks the operations in progress, at most one per key.
type work struct {
	group     sync.WaitGroup
	done      chan outcome
	busy      map[string]bool
	notBefore map[string]time.Time
	revived   revivals
}

// start starts the operations that are neither in progress nor waiting to be
// retried.
func (w *work) start(ctx context.Context, a *Agent, c state.Cluster, ops []Op, now time.Time) {
	for _, op := range ops {
		key := op.Key()
		mustWait := w.busy[key] || now.Before(w.notBefore[key])
		if mustWait || (op.Kind == OpRevive && !w.revived.due(op.Container.ID, now)) {
			continue
		}
		w.busy[key] = true
		w.group.Go(func() {
			err := a.work(ctx, c, op)
			select {
			case w.done <- outcome{key, err}:
			case <-ctx.Done():
			}
		})
	}
}

// ended records an outcome and sets when the operation may be retried.
func (w *work) ended(ctx context.Context, log *slog.Logger, o outcome) {
	delete(w.busy, o.key)
	delete(w.notBefore, o.key)
	switch {
	case o.err == nil, errors.Is(o.err, context.Canceled):
	case errors.Is(o.err, state.ErrRefused):
		// Usually the state has changed. If it has not, avoid flooding the Raft
		// log with the same report.
		w.notBefore[o.key] = time.Now().Add(afterRefusal)
		log.DebugContext(ctx, "report rejected", "what", o.key, "err", o.err)
	default:
		w.notBefore[o.key] = time.Now().Add(retryAfter)
		log.WarnContext(ctx, "operation failed, retrying", "what", o.key, "err", o.err)
	}
}
