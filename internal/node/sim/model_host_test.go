package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/observe/telemetry"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/raftstore"
)

// simHost holds the state of a host that outlives its daemon, and the daemon
// while it runs.
type simHost struct {
	sim     *sim
	name    string
	address string
	engine  *agenttest.Engine
	balance *agenttest.Balancer
	relays  *simRelays
	disk    raftstore.Stores
	// file is the operator's compose file, aside holds the edits saved next to
	// it, and synced is the daemon's sync state for it.
	file    simFile
	aside   []string
	synced  specsync.Synced
	process atomic.Pointer[simProcess]
	// since is when the host's agent started.
	since   atomic.Int64
	foreign []string
	faults  faults
	// ahead is the clock offset, as a time.Duration.
	ahead atomic.Int64
	// engineBack is when the last outage of Docker ends, in Unix nanoseconds.
	engineBack atomic.Int64
	// removed is set once the host has left the cluster.
	removed atomic.Bool
}

// faults holds the fault switches that chaos toggles.
type faults struct {
	// calls makes Docker calls fail occasionally, and samples drops some
	// samples.
	calls, samples                   atomic.Bool
	nginxBroken, siteRejected, blind atomic.Bool
	// lying makes measurements absurd, and lagging makes them stale.
	lying, lagging atomic.Bool
	diskFull       atomic.Bool
}

// simProcess is one run of a daemon.
type simProcess struct {
	node  *node.Node
	store *raftstore.Store
	wire  *raft.InmemTransport
	calls *peer.Server
	edits chan specsync.Edit
	// ctx ends with the daemon.
	ctx    context.Context
	cancel context.CancelCauseFunc
	done   chan error
	// contacts are the peers that a pool host joins through.
	contacts []string
	// loops run alongside the node.
	loops []func(context.Context) error
}

func newSimHost(s *sim, n int, name string) *simHost {
	h := &simHost{sim: s, name: name, address: fmt.Sprintf("10.0.0.%d", n+1)}
	if n == 0 && s.cfg.world == nil {
		// The other hosts get their file from the cluster.
		h.file = newSimFile()
		s.wrote(h.file)
	}
	log := raft.NewInmemStore()
	h.disk = raftstore.Stores{Log: log, Stable: log, Snapshots: raft.NewInmemSnapshotStore()}
	late := agenttest.EventFaults{Delay: time.Millisecond, Jitter: 5 * time.Millisecond}
	if s.dice.Chance("lossy", 0.5) {
		late = agenttest.EventFaults{Delay: time.Millisecond, Jitter: 300 * time.Millisecond, Lose: 0.02, Double: 0.05}
	}
	o := agenttest.Options{
		Dice: s.dice, Host: h.name, Behave: h.behave, Fault: h.fault, Events: late,
		Watch: func(d agenttest.Deed) { s.check.deed(h, d) },
	}
	if w := s.cfg.world; w != nil {
		o.Behave = func(l agent.Launch) agenttest.Behaviour { return w.behave(h, l) }
		o.Watch = func(d agenttest.Deed) { s.check.deed(h, d); w.deed(h, d) }
		o.CanStart = w.canStart
	}
	h.engine = agenttest.New(o)
	h.balance = agenttest.NewBalancer(agenttest.BalancerOptions{
		Dice: s.dice, Name: h.name, Fail: h.nginxFails, Reject: h.nginxRejects,
		Changed: func() { s.load.changed(h) },
	})
	h.relays = &simRelays{host: h, containers: map[string]network.Container{}, configs: map[string]relay.Config{}}
	h.foreign = []string{
		h.engine.AddForeign("web-3", ""),
		h.engine.AddForeign("somebody-else", h.address+":4001"),
	}
	h.engine.TakePort(h.address+":4003", true)
	return h
}

// behave picks a container's random behavior. Images named "bad" and "mute"
// never serve.
func (h *simHost) behave(l agent.Launch) agenttest.Behaviour {
	d, name := h.sim.dice, h.name+"/behave/"+l.Name
	b := agenttest.Behaviour{
		AnswersAfter: d.Between(name+"/answers", 10*time.Millisecond, 400*time.Millisecond),
		StopTakes:    d.Between(name+"/stop", time.Millisecond, 200*time.Millisecond),
	}
	switch {
	case l.Spec.Image == "bad":
		b.EndsAfter, b.ExitCode = d.Between(name+"/ends", time.Millisecond, time.Second), 1
	case strings.HasPrefix(l.Spec.Image, "job:"):
		b.EndsAfter = d.Between(name+"/ends", time.Millisecond, 4*time.Second)
	case l.Spec.Image == "db:slow":
		b.AnswersAfter = d.Between(name+"/answers", 70*time.Second, 150*time.Second)
	case l.Spec.Image == "mute":
		b.AnswersAfter = 24 * time.Hour
	case d.Chance(name+"/slow", 0.03):
		b.AnswersAfter = d.Between(name+"/answers", time.Second, 40*time.Second)
	}
	if d.Chance(name+"/stubborn", 0.02) {
		b.StopTakes = time.Hour
	}
	b.ResizeError = d.Chance(name+"/unfit", 0.1)
	return b
}

var errInjected = errors.New("injected")

func (h *simHost) fault(c agenttest.Call) (f agenttest.Fault) {
	if c.Method == "create" {
		f.Err = h.checkSpace()
	}
	if !h.faults.calls.Load() {
		return f
	}
	d, name := h.sim.dice, h.name+"/fault/"+c.Method+"/"+c.Name
	switch x := d.Float(name); {
	case x < 0.03:
		f.Err = errInjected
	case x < 0.05:
		f.Lost = errInjected
	case x < 0.10:
		f.Delay = d.Between(name+"/delay", 0, 5*time.Second)
	}
	if f.Err != nil || f.Lost != nil {
		h.sim.tracef("engine %s: %s %s fails (%+v)", h.name, c.Method, c.Name, f)
		if w := h.sim.cfg.world; w != nil {
			w.harm()
		}
	}
	return f
}

func (h *simHost) nginxFails() error {
	if h.faults.nginxBroken.Load() {
		return errInjected
	}
	return nil
}

func (h *simHost) nginxRejects(s lbconfig.Site) string {
	if h.faults.siteRejected.Load() {
		return "injected"
	}
	return ""
}

// clock returns the time on the host's clock.
func (h *simHost) clock() time.Time { return time.Now().Add(time.Duration(h.ahead.Load())) }

// peer returns the address at which other hosts reach this host's daemon.
func (h *simHost) peer() string { return h.address + ":7946" }

// transport returns the running daemon's Raft transport.
func (h *simHost) transport() *raft.InmemTransport {
	if p := h.process.Load(); p != nil {
		return p.wire
	}
	return nil
}

// start starts the daemon, as Daemon does.
func (h *simHost) start() {
	h.sim.tracef("%s: the daemon starts", h.name)
	ctx, cancel := context.WithCancelCause(context.Background())
	p := &simProcess{edits: make(chan specsync.Edit, 64), ctx: ctx, cancel: cancel, done: make(chan error, 1)}
	if !slices.Contains(h.sim.hosts, h) {
		for _, other := range h.sim.hosts {
			p.contacts = append(p.contacts, other.peer())
		}
	}
	r := replica.WithClock(h.clock)
	quiet := slog.New(slog.DiscardHandler)
	_, p.wire = raft.NewInmemTransportWithTimeout(raft.ServerAddress(h.peer()), 200*time.Millisecond)
	config := raftstore.Config{ID: h.name, Stores: &h.disk, SnapshotEvery: 128, Logger: quiet, Transport: p.wire}
	w := h.sim.cfg.world
	if w != nil {
		config.Timing = relaxedTiming()
	}
	var err error
	p.store, err = raftstore.Open(ctx, config, watchedMachine{r, h})
	if err != nil {
		h.sim.violated("5 restart: %s does not start: %v", h.name, err)
		cancel(nil)
		return
	}
	parts := node.Parts{
		Self: state.RegisterHost{
			Name: h.name, Server: h.name, Peer: h.peer(), Address: h.address, CPUs: simCores, Memory: 16 << 30, Format: state.Format,
		},
		Listen: []string{"80"}, Status: "127.0.0.1:9371", Grace: plan.DefaultGrace,
		Log: p.store, Replica: r, Engine: h.engine, Balance: h.balance, Prober: h.engine,
		Sampler: h, Connections: h.sim.load.connections, Logger: quiet,
		Peers: h.sim.net.peers(h), File: simSpecFile{h}, Dial: h.dial,
		Network: &network.Options{Engine: h.relays, Control: h.relays, Ports: func(int) ([]int, error) { return []int{5432}, nil }},
		Health:  h, Recorded: emptyHistory{},
		Releases: &deploy.Releases{Images: simImages{}, Pin: deploy.Pins{Names: simImages{}, Log: quiet}.Pin},
	}
	if m := h.sim.cfg.locks; m != nil {
		parts.Guard = m.parts(h)
	}
	parts.Removal = append(parts.Removal, h.engine.RemoveProject)
	if w != nil {
		p.node, p.loops = w.assemble(h, parts)
	} else {
		p.node = node.Assemble(parts)
		p.node.Leader.Telemetry = remembering{p.node.Collector, h.sim.check}
	}
	p.calls = peer.NewServer(quiet)
	p.node.Serve(p.calls, p.store)
	// Every simulated host has every image.
	peer.Fetch.Serve(p.calls, func(context.Context, peer.ImageQuery) (peer.None, error) { return peer.None{}, nil })
	h.process.Store(p)
	h.noticed(h.current())
	h.sim.net.connect()
	h.since.Store(time.Now().UnixNano())
	go func() { p.done <- p.run(ctx) }()
}

// remembering passes the leader's input frames to the checker.
type remembering struct {
	*telemetry.Collector
	check *checker
}

// View implements lead.Telemetry.
func (r remembering) View(c state.Cluster) (v plan.View, late time.Time) {
	v, late = r.Collector.View(c)
	v.Frames = r.check.remember(v.Frames)
	return v, late
}

// member returns the component that maintains the host's Raft membership.
func (p *simProcess) member() *membership.Member {
	self := p.node.Cluster.Self()
	return membership.NewMember(membership.Options{
		Self: self, Record: membership.Record{Advertise: self.Peer, Peers: p.contacts},
		Cluster: p.node.Cluster, Store: p.store, Peers: p.node.Peers, Log: slog.New(slog.DiscardHandler),
	})
}

// run runs a member's daemon, without real networking or files.
func (p *simProcess) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return p.node.Run(ctx, p.edits) })
	if p.node.Peers != nil {
		g.Go(func() error { return p.store.Autopilot(ctx, p.member().VoterPolicy()) })
		g.Go(func() error { return p.member().Enter(ctx) })
	}
	g.Go(func() error { return p.found(ctx) })
	for _, loop := range p.loops {
		g.Go(func() error { return loop(ctx) })
	}
	return g.Wait()
}

// found creates the cluster if it does not exist yet.
func (p *simProcess) found(ctx context.Context) error {
	return p.store.WhileLeader(ctx, func(ctx context.Context) error {
		if c, _ := p.node.Cluster.Current(); c.ID == "" {
			if err := p.node.Cluster.Propose(ctx, state.CreateCluster{ID: "simulated"}); err != nil && ctx.Err() == nil {
				return err
			}
		}
		<-ctx.Done()
		return ctx.Err()
	})
}

// end stops the daemon. It is killed if cause is ErrKilled, and stopped
// gracefully if cause is nil.
func (h *simHost) end(cause error) {
	p := h.process.Load()
	if p == nil {
		return
	}
	h.sim.tracef("%s: the daemon ends (%v)", h.name, cause)
	if cause == nil && h.sim.net.majority(h) {
		// Transfer the leadership first, as Daemon.Run does. If no server
		// could take it, the Raft library would retry in a tight loop and
		// virtual time would stand still.
		_ = membership.HandOver(context.Background(), p.store)
	}
	h.process.Store(nil)
	p.cancel(cause)
	if cause == nil {
		h.ended(<-p.done)
	}
	if err := p.store.Close(context.Background()); err != nil {
		h.sim.violated("5 restart: %s cannot close its log: %v", h.name, err)
	}
	if cause != nil {
		h.ended(<-p.done)
	}
	h.sim.net.connect()
}

func (h *simHost) ended(err error) {
	if !errors.Is(err, context.Canceled) && !errors.Is(err, raftstore.ErrClosed) {
		h.sim.violated("6 liveness: the node of %s ended by itself: %v", h.name, err)
	}
}

// write replaces the operator's compose file.
func (h *simHost) write(f simFile) {
	h.sim.wrote(f)
	h.sim.mu.Lock()
	h.file = f
	h.sim.mu.Unlock()
	h.noticed(f)
}

// current returns the current compose file.
func (h *simHost) current() simFile {
	h.sim.mu.Lock()
	defer h.sim.mu.Unlock()
	return h.file
}

// noticed simulates the watcher seeing a file change.
func (h *simHost) noticed(f simFile) {
	p := h.process.Load()
	if p == nil {
		return
	}
	e := specsync.Edit{Err: fs.ErrNotExist}
	if f.last != nil {
		e = f.edit()
	}
	p.edits <- e
}

// dial connects to an instance on any host.
func (h *simHost) dial(ctx context.Context, address string) error {
	for _, other := range h.sim.allHosts() {
		if !strings.HasPrefix(address, other.address+":") {
			continue
		}
		if h.sim.net.broken(h, other) || h.sim.net.broken(other, h) {
			<-ctx.Done()
			return dialError(address, ctx.Err())
		}
		if other.engine.Listens(address) || (address == other.address+":7947" && other.relays.hasGateway()) {
			return nil
		}
	}
	return dialError(address, syscall.ECONNREFUSED)
}

// unsettled describes how this host differs from the desired state.
func (h *simHost) unsettled(c state.Cluster) string {
	var want, have, routes []string
	for i := range c.Instances.Values() {
		if i.Host == h.name {
			want = append(want, fmt.Sprintf("%s %s %v", i.ID, i.Container, i.Phase == state.Parked))
		}
		if i.Address != "" && i.Phase != state.Parked {
			routes = append(routes, i.Address)
		}
	}
	for _, k := range h.engine.Own() {
		if i, _ := c.Instances.Get(k.Instance); !k.Running && i.Phase != state.Done {
			return k.Name + " has ended and is still there"
		}
		if limit := c.Spec.Services[k.Service].Container.Resources.MemoryLimit; k.MemoryLimit != limit {
			return fmt.Sprintf("%s may use %d bytes, its definition says %d", k.Name, k.MemoryLimit, limit)
		}
		have = append(have, fmt.Sprintf("%s %s %v", k.Instance, k.ID, k.Paused))
	}
	slices.Sort(want)
	slices.Sort(have)
	if !slices.Equal(want, have) {
		return fmt.Sprintf("the containers are %v, the state wants %v", have, want)
	}
	served := h.balance.Served()["web"]
	slices.Sort(served)
	slices.Sort(routes)
	if !slices.Equal(served, routes) {
		return fmt.Sprintf("nginx sends to %v, ready are %v", served, routes)
	}
	if text := h.current().text; text != c.Spec.Source {
		return fmt.Sprintf("the file is %q, the cluster's %q", text, c.Spec.Source)
	}
	if self, _ := c.Hosts.Get(h.name); len(self.RejectedSites) > 0 || (self.SpecError != "" && h.current().wrong == nil) {
		return fmt.Sprintf("it has rejected sites %v or a wrong file %q", self.RejectedSites, self.SpecError)
	}
	return h.relays.unsettled(c)
}

// Sample implements Sampler.
func (h *simHost) Sample(_ context.Context, now time.Time, targets []sample.Target) ([]autoscale.Sample, error) {
	var all []autoscale.Sample
	var missing error
	running := map[string]agent.Container{}
	for _, k := range h.engine.Own() {
		if k.Running {
			running[k.ID] = k
		}
	}
	for _, t := range targets {
		k, ok := running[t.Container]
		if !ok || h.faults.blind.Load() || (h.faults.samples.Load() && h.sim.dice.Chance("sample/"+k.Name, 0.1)) {
			missing = errInjected
			continue
		}
		all = append(all, h.measured(h.sim.load.use(now, k)))
	}
	return all, missing
}

// absurd returns an impossible or implausible value.
func (h *simHost) absurd() float64 {
	all := []float64{-1, 0, 1.7, 50, 1e9}
	return all[h.sim.dice.Int("lie/"+h.name, len(all))]
}

// measured returns a sample with the host's faults applied.
func (h *simHost) measured(s autoscale.Sample) autoscale.Sample {
	if h.faults.lagging.Load() {
		s.At = s.At.Add(-h.sim.dice.Between("lag/"+h.name, 0, 30*time.Second))
	}
	if h.faults.lying.Load() {
		s.Use[autoscale.CPU], s.Use[autoscale.Memory], s.Throttled, s.CPUCores = h.absurd(), h.absurd(), h.absurd(), h.absurd()
		if h.sim.dice.Chance("lie/"+h.name, 0.2) {
			s.At = s.At.Add(time.Hour)
		}
	}
	return s
}

// simCores is the core count of each host, which is enough for the entire load.
const simCores = 8

// watchedMachine passes each applied entry to the checker.
type watchedMachine struct {
	*replica.Replica
	host *simHost
}

// Apply implements raftstore.Machine.
func (m watchedMachine) Apply(e raftstore.Entry) any {
	before, _ := m.Current()
	result := m.Replica.Apply(e)
	after, _ := m.Current()
	m.host.sim.check.applied(m.host, e, before, after)
	return result
}

// Restore implements raftstore.Machine.
func (m watchedMachine) Restore(from io.Reader) error {
	err := m.Replica.Restore(from)
	c, _ := m.Current()
	m.host.sim.check.restored(m.host, c)
	return err
}
