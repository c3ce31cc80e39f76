// Package standby operates the PostgreSQL primaries and standbys of one host. It queries
// them, lets package failover decide, and carries out the actions.
package standby

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	// Settled reports whether the state is at least as recent as the daemon's start.
	Settled() bool
}

// Options configures Standbys.
type Options struct {
	Host    string
	Cluster Cluster
	Engine  Engine
	// Keepers runs the lease keepers, and Root is the directory for their files.
	Keepers helpers.Engine
	Root    string
	// Containers returns this host's running containers. listed is false until Docker has
	// reported them.
	Containers func() (all []tunnel.Local, listed bool)
	// TunnelDir returns the directory that has the socket of a tunnel.
	TunnelDir func(name string) string
	// Directories is as in tasks.Options.
	Directories func(ctx context.Context, storage []state.Mount) []string
	Log         *slog.Logger
}

// Standbys operates the pairs that have a server on this host.
type Standbys struct {
	Options

	mu      sync.Mutex
	workers map[string]*worker
}

// New returns the Standbys of a host. Call Run to start them.
func New(o Options) *Standbys { return &Standbys{Options: o, workers: map[string]*worker{}} }

// tunnelPort is the loopback port at which a standby reaches its primary.
const tunnelPort = 7949

func tunnelName(service string) string { return "standby-" + service }

// portOf returns the port of an instance's database.
func portOf(c state.Cluster, i state.Instance) int {
	if own, _ := c.OwnDefinition(i); own.Database != nil {
		return postgres.Port(own)
	}
	return postgres.Port(c.For(i.Service).Spec.Services[i.Service])
}

// Tunnels returns the tunnels from all standbys to their primaries.
func Tunnels(c state.Cluster) (all []tunnel.Tunnel) {
	for p := range c.Pairs.Values() {
		if p.Standby.Host == "" || p.Standby.Host == p.Primary {
			continue
		}
		// A primary that is stopping still sends WAL.
		primary, _ := c.PrimaryOf(p.Service)
		standby, _ := c.StandbyOf(p.Service)
		all = append(all, tunnel.Tunnel{
			Name: tunnelName(p.Service), From: p.Standby.Host, Host: p.Primary, Service: p.Service,
			Instance: primary.ID, Port: portOf(c, primary), Into: standby.ID, IntoPort: tunnelPort,
		})
	}
	return all
}

const (
	// pollEvery is the interval between queries, and hurryEvery the interval while clients wait.
	pollEvery  = time.Second
	hurryEvery = 50 * time.Millisecond
	// actionPause separates consecutive actions. A setting takes a moment to show after a reload.
	actionPause = 10 * time.Millisecond
	// stopDelay limits how long the shutdown of a primary waits for its release.
	stopDelay = 15 * time.Second
)

// Run operates the pairs until ctx is canceled. The servers, their replication and the
// leases continue afterward.
func (s *Standbys) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { s.keepLeases(ctx) })
	for {
		c, changed := s.Cluster.Current()
		var retry <-chan time.Time
		// An older state could release a primary that the cluster takes to be waiting.
		if s.Cluster.Settled() {
			s.startWorkers(ctx, c, &running)
		} else {
			retry = time.After(pollEvery)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-retry:
		}
	}
}

// startWorkers starts a worker for each pair on this host that has none.
func (s *Standbys) startWorkers(ctx context.Context, c state.Cluster, running *sync.WaitGroup) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for p := range c.Pairs.Values() {
		if s.workers[p.Service] != nil || !s.involved(c, p.Service) {
			continue
		}
		w := &worker{Standbys: s, service: p.Service, log: s.Log.With("service", p.Service), flush: make(chan chan struct{})}
		s.workers[p.Service] = w
		running.Go(func() { w.run(ctx) })
	}
}

func (s *Standbys) involved(c state.Cluster, service string) bool {
	p, _ := c.Pairs.Get(service)
	return p.Primary == s.Host || p.Standby.Host == s.Host
}

// BeforeStop waits until a primary that is about to stop has been released, if the state
// allows that. Its data can then be used without a standby.
func (s *Standbys) BeforeStop(ctx context.Context, container string) {
	c, _ := s.Cluster.Current()
	for p := range c.Pairs.Values() {
		if i, _ := c.PrimaryOf(p.Service); i.Container != container || p.Sync != state.SyncOff {
			continue
		}
		s.mu.Lock()
		w := s.workers[p.Service]
		s.mu.Unlock()
		if w != nil {
			w.await(ctx)
		}
	}
}

// worker operates one pair.
type worker struct {
	*Standbys
	service string
	log     *slog.Logger
	// flush receives channels to close once there is nothing left to do.
	flush chan chan struct{}

	machine failover.Machine
	clone   *cloning
	// settings is nil unless this host runs the standby.
	settings *settingsCopier
	// checkpointer is nil unless it is needed.
	checkpointer *checkpointer
	// walSpace is failover.Server.WALSpace, and measured is the time of the last attempt to get it.
	walSpace  atomic.Int64
	measured  time.Time
	measuring sync.WaitGroup
	// server is nil while there is no connection. connected is the connection's start, and
	// reserve is postgres.Status.Reserve.
	server    *postgres.Server
	connected time.Time
	reserve   bool
}

// await waits until the worker has acted on the current state.
func (w *worker) await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, stopDelay)
	defer cancel()
	done := make(chan struct{})
	select {
	case w.flush <- done:
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// run works until ctx is canceled. While the pair has no server on this host, it only waits
// for changes of the state.
func (w *worker) run(ctx context.Context) {
	defer func() { w.disconnect(); w.clone.stop(); w.stopCheckpointer(); w.measuring.Wait() }()
	defer func() { w.settings.stop() }()
	var waiting []chan struct{}
	for ctx.Err() == nil {
		c, changed := w.Cluster.Current()
		a, err := w.step(ctx, c)
		if err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrRefused) {
			w.log.WarnContext(ctx, "an action on the primary or standby failed, retrying", "action", a.Kind, "step", a.Step.Step, "err", err)
		}
		p, _ := c.Pairs.Get(w.service)
		background := a.Kind == failover.Clone || a.Kind == failover.Checkpoint
		if err == nil && a.Kind != "" && !background && p.Switch.Phase != state.SwitchStopping {
			_ = ctxtime.Sleep(ctx, actionPause) // the loop checks ctx
			continue
		}
		for _, done := range waiting {
			close(done)
		}
		waiting = nil
		var due <-chan time.Time
		switch {
		case !w.involved(c, w.service):
		case err == nil && p.Switch.Phase != "" && w.server != nil:
			due = time.After(hurryEvery)
		default:
			due = time.After(pollEvery)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-due:
		case done := <-w.flush:
			waiting = append(waiting, done)
		}
	}
}

// step observes the server and carries out the next action.
func (w *worker) step(ctx context.Context, c state.Cluster) (failover.Action, error) {
	p, _ := c.Pairs.Get(w.service)
	w.followSettings(ctx, c, p)
	in := failover.Input{Cluster: c, Service: w.service, Host: w.Host, Server: w.observe(ctx, c, p)}
	if w.clone != nil && (w.clone.serial != p.Serial || p.Standby.Stage != state.StandbyOffered) {
		w.clone.stop()
		w.clone = nil
	}
	in.Cloned, in.CloneError = w.clone.result()
	in.Now = time.Now()
	a := w.machine.Next(in)
	var err error
	switch a.Kind {
	case "":
		return a, nil
	case failover.Clone:
		if w.clone == nil {
			w.clone = w.startClone(ctx, p)
		}
		return a, nil
	case failover.Checkpoint:
		if i, _ := failover.Instance(c, p, w.Host); w.checkpointer == nil {
			w.checkpointer = startCheckpointer(ctx, w.Engine, i.Container, portOf(c, i))
		}
		w.checkpointer.request(a)
		return a, nil
	case failover.ReadControl:
		a.Limits, err = w.readControl(ctx, c.For(w.service).Spec.Services[w.service], p)
	case failover.Propose:
		err = w.Cluster.Propose(ctx, a.Step)
	default:
		err = w.execute(ctx, a)
	}
	if err == nil {
		w.machine.Done(a)
		if a.Kind != failover.ReadControl && a.Step.Step != state.StepReport && a.Step.Step != state.StepReached {
			w.log.InfoContext(ctx, "replication changed", "action", a.Kind, "name", a.Name, "step", a.Step.Step, "reason", a.Step.Reason)
		}
	}
	return a, err
}
