package agenttest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent"
)

var (
	_ agent.Engine = (*Engine)(nil)
	_ agent.Prober = (*Engine)(nil)
)

// Errors of the engine itself.
var (
	// ErrKilled is the cancellation cause that kills an agent instead of
	// stopping it gracefully.
	ErrKilled = errors.New("killed with -9")
	ErrDown   = fmt.Errorf("cannot connect to the engine: %w", agent.ErrUnavailable)
)

// Options configures an Engine. The zero value gives an engine of normal speed
// without faults.
type Options struct {
	// Dice draws all delays and probabilities. If it is nil, seed 0 is used.
	Dice *Dice
	// Host is a prefix for the names of draws and for container IDs.
	Host string
	// Images lists the images on the host. If it is nil, all images are
	// present.
	Images []string
	// Behave returns what a launched container does once it has started. If it
	// is nil, containers respond quickly and never exit.
	Behave func(agent.Launch) Behaviour
	// Fault is called for each call to inject faults. It may be nil.
	Fault func(Call) Fault
	// Events configures faults in event delivery.
	Events EventFaults
	// Adopted returns the foreign containers that the cluster has adopted, by
	// ID. It is called with the engine locked, and may be nil.
	Adopted func() map[string]agent.Adopted
	// CanStart returns an error if a container must fail to start, as it does if a mounted
	// directory has vanished since its creation. It is called with the engine locked, and may be nil.
	CanStart func(id string) error
	// Watch is called for each action with the container's previous state. The
	// engine is locked, so Watch must not call it. It may be nil.
	Watch func(Deed)
}

// Behaviour describes what a container does after it starts.
type Behaviour struct {
	// AnswersAfter is the time until the container serves.
	AnswersAfter time.Duration
	// CheckedAfter is the time until Docker first runs the health check, if that is later.
	CheckedAfter time.Duration
	// EndsAfter is the time until it exits on its own, or 0 for never.
	EndsAfter time.Duration
	ExitCode  int
	OOM       bool
	// StopTakes is the time from the stop signal until it exits. If that
	// exceeds the grace period, it is killed.
	StopTakes time.Duration
	// ResizeError makes changing the limits of the running container fail.
	ResizeError bool
	// Deaf makes signals and commands sent to the container fail.
	Deaf bool
}

// Call is one call of an engine method. Name is the container's name, or "" if
// the call has no container.
type Call struct{ Method, Name string }

// Fault describes a failure of a call. With Lost, the call takes effect but
// returns the error. With Err, it has no effect.
type Fault struct {
	Delay     time.Duration
	Err, Lost error
}

// EventFaults holds the probabilities that an event is lost or duplicated, and
// its delay, which is between Delay and Delay + Jitter. Events are never
// reordered.
type EventFaults struct {
	Delay, Jitter time.Duration
	Lose, Double  float64
}

// Deed is an action performed on a container.
type Deed struct {
	Kind      DeedKind
	At        time.Time
	Container agent.Container
	By        Doer
}

// Doer identifies who performed a Deed.
type Doer string

// Doer values.
const (
	// Outside is a crash, an operator or another program.
	Outside Doer = "outside"
	// ByLaunch, ByStop and ByRemove are an agent's calls. ByClean is a launch
	// removing a leftover with its name, and ByUndo a failed launch cleaning
	// up.
	ByLaunch Doer = "launch"
	ByStop   Doer = "stop"
	ByRemove Doer = "remove"
	ByClean  Doer = "clean"
	ByUndo   Doer = "undo"
	// ByPark is an agent parking or unparking.
	ByPark Doer = "park"
	// ByLimit is an agent changing limits.
	ByLimit Doer = "limit"
)

// DeedKind is the type of a Deed.
type DeedKind string

// DeedKind values.
const (
	Created DeedKind = "created"
	Started DeedKind = "started"
	// Stopping means that the stop signal was sent.
	Stopping DeedKind = "stopping"
	Ended    DeedKind = "ended"
	Paused   DeedKind = "paused"
	Unpaused DeedKind = "unpaused"
	Removed  DeedKind = "removed"
	// Resized means that the limits were changed. The deed has the new limits.
	Resized DeedKind = "resized"
	// Trespass means that an agent tried to act on a container that is not its
	// own.
	Trespass DeedKind = "trespass"
)

// container is a simulated container.
type container struct {
	agent.Container
	foreign bool
	// restart is the restart policy.
	restart string
	behave  Behaviour
	checked bool
	// answersAt is when the container starts serving. sick is set while it
	// fails its checks.
	answersAt time.Time
	sick      bool
	// life changes with each start and exit, which invalidates earlier timers.
	life int
	// staleUntil is how long lists keep reporting the container as running,
	// with the state in was.
	staleUntil time.Time
	was        agent.Container
	ended      chan struct{}
	// heard holds the signals and commands received.
	heard []string
}

// Engine is an in-memory container engine that outlives agents. All methods are
// safe for concurrent use.
type Engine struct {
	o    Options
	dice *Dice

	mu         sync.Mutex
	containers map[string]*container
	// foreignPorts holds the addresses in use by other programs.
	foreignPorts map[string]bool
	watchers     map[*watcher]bool
	made         int
	down         chan struct{}
	// probes is the error that every health check returns, or nil for the real
	// result.
	probes error
	// projects is the set of side projects that have networks.
	projects map[string]bool
}

// New returns an engine.
func New(o Options) *Engine {
	if o.Dice == nil {
		o.Dice = NewDice(0)
	}
	if o.Behave == nil {
		o.Behave = func(agent.Launch) Behaviour {
			return Behaviour{AnswersAfter: 20 * time.Millisecond, StopTakes: 10 * time.Millisecond}
		}
	}
	if o.Fault == nil {
		o.Fault = func(Call) Fault { return Fault{} }
	}
	if o.Adopted == nil {
		o.Adopted = func() map[string]agent.Adopted { return nil }
	}
	if o.Watch == nil {
		o.Watch = func(Deed) {}
	}
	return &Engine{
		o: o, dice: o.Dice,
		containers:   map[string]*container{},
		foreignPorts: map[string]bool{},
		projects:     map[string]bool{},
		watchers:     map[*watcher]bool{},
	}
}

func (e *Engine) draw(what, name string, low, high time.Duration) time.Duration {
	return e.dice.Between(e.o.Host+"/"+what+"/"+name, low, high)
}

// call simulates one engine call. It takes some time, may fail before or after
// taking effect, and runs do in between.
func (e *Engine) call(ctx context.Context, c Call, low, high time.Duration, do func() error) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	e.mu.Lock()
	down := e.down != nil
	e.mu.Unlock()
	if down {
		return fmt.Errorf("%s: %w", c.Method, ErrDown)
	}
	fault := e.o.Fault(c)
	took := e.draw(c.Method, c.Name, low, high)
	if err := ctxtime.Sleep(ctx, took/2+fault.Delay); err != nil {
		return err
	}
	if fault.Err != nil {
		return fault.Err
	}
	if err := do(); err != nil {
		return err
	}
	if err := ctxtime.Sleep(ctx, took-took/2); err != nil {
		return err
	}
	return fault.Lost
}

// own looks up a container for an agent. Foreign containers are reported as
// missing.
func (e *Engine) own(id string) (*container, error) {
	k, ok := e.containers[id]
	if !ok {
		return nil, fmt.Errorf("%s: %w", id, agent.ErrNoContainer)
	}
	if k.foreign && !e.adopted(k) {
		e.o.Watch(Deed{Kind: Trespass, At: time.Now(), Container: k.Container})
		return nil, fmt.Errorf("%s: %w", id, agent.ErrNoContainer)
	}
	return k, nil
}

// end stops a running container. The caller must hold the lock.
func (e *Engine) end(k *container, code int, oom bool, by Doer) {
	now := time.Now()
	before := k.Container
	// Real lists have been observed to be stale for this long after a death.
	k.was, k.staleUntil = before, now.Add(e.draw("stale", k.Name, 53*time.Millisecond, 246*time.Millisecond))
	k.Running, k.Paused, k.PID, k.ExitCode, k.OOMKilled, k.EndedAt = false, false, 0, code, oom, now
	k.life++
	close(k.ended)
	e.o.Watch(Deed{Kind: Ended, At: now, Container: before, By: by})
	if oom {
		e.emit(k, agent.Event{Kind: agent.OOM})
	}
	e.emit(k, agent.Event{Kind: agent.Died, ExitCode: code})
}

// begin starts a container. The caller must hold the lock.
func (e *Engine) begin(k *container, by Doer) {
	now := time.Now()
	e.made++
	k.life++
	k.Running, k.PID, k.StartedAt, k.EndedAt, k.ExitCode, k.OOMKilled = true, 1000+e.made, now, time.Time{}, 0, false
	k.answersAt, k.ended, k.staleUntil = now.Add(k.behave.AnswersAfter), make(chan struct{}), time.Time{}
	if k.checked {
		k.Health = agent.HealthStarting
		if k.behave.CheckedAfter > 0 {
			k.HealthCommand = []string{"healthcheck"}
			k.HealthTimeout = time.Second
			k.RetryPeriod = k.behave.CheckedAfter
		}
		e.later(k, max(k.behave.AnswersAfter, k.behave.CheckedAfter), func() { e.health(k) })
	}
	if k.behave.EndsAfter > 0 {
		e.later(k, k.behave.EndsAfter, func() { e.end(k, k.behave.ExitCode, k.behave.OOM, Outside) })
	}
	e.o.Watch(Deed{Kind: Started, At: now, Container: k.Container, By: by})
	e.emit(k, agent.Event{Kind: agent.Started})
}

// later runs do with the lock held after a delay, unless the container has
// exited or restarted by then.
func (e *Engine) later(k *container, after time.Duration, do func()) {
	life := k.life
	time.AfterFunc(after, func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		if k.life == life {
			do()
		}
	})
}

// health updates the container's Docker health status. The caller must hold the
// lock.
func (e *Engine) health(k *container) {
	now := agent.HealthHealthy
	switch {
	case !k.checked || !k.Running:
		return
	case k.sick:
		now = agent.HealthUnhealthy
	case time.Now().Before(k.answersAt):
		now = agent.HealthStarting
	}
	if now != k.Health {
		k.Health = now
		e.emit(k, agent.Event{Kind: agent.HealthChanged, Health: now})
	}
}

// Containers returns all containers, including foreign ones, sorted by ID.
func (e *Engine) Containers() []agent.Container {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := make([]agent.Container, 0, len(e.containers))
	for _, id := range slices.Sorted(maps.Keys(e.containers)) {
		all = append(all, e.containers[id].Container)
	}
	return all
}

// Own returns the containers that are not foreign, sorted by ID.
func (e *Engine) Own() []agent.Container {
	return slices.DeleteFunc(e.Containers(), func(c agent.Container) bool { return c.Instance == "" })
}

// Serves reports whether a container responds at a published address.
func (e *Engine) Serves(address string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, k := range e.containers {
		if k.Address == address && k.answers() {
			return true
		}
	}
	return false
}

// Listens reports whether a connection to a published or container address
// would be accepted. The kernel accepts connections even for a paused or
// unresponsive process.
func (e *Engine) Listens(address string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, k := range e.containers {
		if (k.Address == address || strings.HasPrefix(address, k.IP+":")) && k.Running && !time.Now().Before(k.answersAt) {
			return true
		}
	}
	return false
}

func (k *container) answers() bool {
	return k.Running && !k.Paused && !k.sick && !time.Now().Before(k.answersAt)
}
