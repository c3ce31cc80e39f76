package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// machine is what a generated scenario adds to a host. The world's guard protects it.
type machine struct {
	routeSampler traffic.RouteSampler

	hostSize
	world  *world
	host   *simHost
	memory int64
	// dir is the host's state directory.
	dir string
	// disturbed is set while the host has a fault. away is set while that fault cuts it off,
	// and awayAt is when that last changed or the cluster last lost the host.
	disturbed, away bool
	awayAt          time.Time
	// givenUpAt is when an operator last declared the host dead, by removing it or recovering its data.
	givenUpAt time.Time
	// responses holds what clients have got since the daemon last read the log.
	responses traffic.Totals
	// logged holds what nginx has logged since the daemon last read it, inFlight its open
	// requests, and routed the set of its servers, all by address.
	logged   map[string]accesslog.Counts
	inFlight map[string]int
	// fullReports counts the consecutive reports of a full disk, which started at fullSince.
	fullReports int
	fullSince   time.Time
	routed      map[string]bool
	// cores is the CPU usage of the host's containers.
	cores float64
	// balancers holds the load balancers of service names by definition.
	balancers map[string]*nameBalancer
	started   int
	// boots counts the times that the host has lost power or rebooted.
	boots int
}

func newMachine(w *world, h *simHost, size hostSize, dir string) *machine {
	return &machine{
		hostSize: size, world: w, host: h, dir: filepath.Join(dir, h.name),
		logged: map[string]accesslog.Counts{}, responses: traffic.Totals{},
		inFlight: map[string]int{}, routed: map[string]bool{}, balancers: map[string]*nameBalancer{},
	}
}

// assemble builds a host's node, and returns it with the loops that features add.
func (w *world) assemble(h *simHost, p node.Parts) (*node.Node, []func(context.Context) error) {
	var m *machine
	w.locked(func() { m = w.machines[h] })
	p.Self.CPUs, p.Self.Memory = m.cpus, m.memory
	p.Prober, p.Sampler, p.Health, p.Access, p.InFlight = m, m, m, m.readAccessLog, m.countInFlight
	p.Routes = m.takeRoutes
	p.Disk = m.reportDisk
	p.Releases.File = loadedFiles{composeFile(), w.sim}
	p.Names = &names.Options{
		Engine: m, Connectors: m, File: filepath.Join(m.dir, "redirects.json"),
		Ports:   func(int, bool) ([]int, error) { return []int{4000}, nil },
		Inbound: func(int, []netip.Addr) (int, error) { return 0, nil },
	}
	if len(w.hosts) == 1 && w.cloud == nil {
		p.Peers, p.Network = nil, nil
	}
	for _, hooks := range w.hooks {
		if hooks.parts != nil {
			hooks.parts(h, &p)
		}
	}
	n := node.Assemble(p)
	rounds := &passRecorder{Telemetry: n.Leader.Telemetry, log: n.Leader.Log, world: w}
	n.Leader.Telemetry, n.Leader.Log = rounds, rounds
	var loops []func(context.Context) error
	for _, hooks := range w.hooks {
		if hooks.assembled != nil {
			loops = append(loops, hooks.assembled(h, n)...)
		}
	}
	return n, loops
}

// passRecorder finds the passes behind a leader's proposals, by planning their round again.
type passRecorder struct {
	lead.Telemetry
	log   lead.Log
	world *world

	mu   sync.Mutex
	view plan.View
}

// View implements lead.Telemetry.
func (r *passRecorder) View(c state.Cluster) (v plan.View, late time.Time) {
	v, late = r.Telemetry.View(c)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.view = v
	return v, late
}

// Propose implements lead.Log.
func (r *passRecorder) Propose(ctx context.Context, cmds ...state.Command) error {
	if r.world.congested.Load() > 0 {
		// The state changes between a round and its commit.
		r.world.crashInRound()
		if err := ctxtime.Sleep(ctx, r.world.dice.Between("congested round", 0, r.world.roundDelay())); err != nil {
			return err
		}
	}
	if _, scoped := cmds[0].(state.InProject); scoped && len(cmds) == 1 {
		// This may be a rollback that runs alongside a later round, whose view is in use.
		return r.log.Propose(ctx, cmds...)
	}
	r.mu.Lock()
	v := r.view
	r.mu.Unlock()
	r.world.check.proposes(v.Cluster)
	v.Grace = plan.DefaultGrace
	for _, st := range plan.Round(v).Steps {
		if slices.ContainsFunc(cmds, func(cmd state.Command) bool { return state.Kind(cmd) == state.Kind(st.Command) }) {
			r.world.locked(func() { r.world.reached["pass "+st.Pass] = true })
		}
	}
	return r.log.Propose(ctx, cmds...)
}

// Probe implements agent.Prober. A container serves only the health path of its own version.
func (m *machine) Probe(ctx context.Context, s state.Service, c agent.Container) (applies bool, err error) {
	if s.Ingress == nil || c.Address == "" {
		return false, nil
	}
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	b, path := m.world.boxes[c.Instance], s.Ingress.Health.Path
	switch {
	case path == "" && !s.Stateful && b.onlyListens():
	case !b.answers():
		return true, fmt.Errorf("GET http://%s%s: connection refused", c.Address, path)
	case path != "" && path != variable(b.definition, "HEALTH_PATH"):
		return true, fmt.Errorf("GET http://%s%s: status 404", c.Address, path)
	}
	return true, ctx.Err()
}

// nameBalancer is the load balancer of a service's name.
type nameBalancer struct {
	names.Balancer
	address netip.Addr
	config  vip.Config
	// connected is set once its connector runs.
	connected bool
}

// leadsTo reports whether new connections may reach a container.
func (k *nameBalancer) leadsTo(b *box) bool {
	is := func(t vip.Target) bool { return t[0].String() == b.ip }
	return slices.ContainsFunc(k.config.TCP, is) ||
		slices.ContainsFunc(k.config.Ports, func(p vip.Port) bool { return slices.ContainsFunc(p.Targets, is) })
}

// List implements names.Engine.
func (m *machine) List(context.Context) (all []names.Container, err error) {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	for _, definition := range slices.Sorted(maps.Keys(m.balancers)) {
		all = append(all, names.Container{Balancer: m.balancers[definition].Balancer, Running: true})
	}
	return all, nil
}

// Start implements names.Engine.
func (m *machine) Start(ctx context.Context, b names.Balancer) error {
	if err := ctxtime.Sleep(ctx, 200*time.Millisecond); err != nil {
		return err
	}
	m.world.locked(func() {
		m.started++
		m.balancers[b.Definition] = &nameBalancer{Balancer: b, address: netip.AddrFrom4([4]byte{172, 19, byte(m.started >> 8), byte(m.started)})}
	})
	return nil
}

// Connect implements names.Connectors.
func (m *machine) Connect(_ context.Context, b names.Balancer) error {
	m.world.locked(func() {
		if k := m.balancers[b.Definition]; k != nil {
			k.connected = true
		}
	})
	return nil
}

// balancesCalls reports whether a service's name leads to nginx.
func (m *machine) balancesCalls(service string) bool {
	for _, k := range m.balancers {
		if k.Service == service && k.connected && k.config.Calls.Port != 0 && !k.config.Calls.Refuse {
			return true
		}
	}
	return false
}

// Remove implements names.Engine.
func (m *machine) Remove(_ context.Context, b names.Balancer) error {
	m.world.locked(func() { delete(m.balancers, b.Definition) })
	return nil
}

// Apply implements names.Engine.
func (m *machine) Apply(_ context.Context, b names.Balancer, c vip.Config) ([]netip.Prefix, error) {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	k := m.balancers[b.Definition]
	if k == nil {
		return nil, errors.New("the load balancer is not running")
	}
	k.config = c
	return []netip.Prefix{netip.PrefixFrom(k.address, 12)}, nil
}

// Redirect implements names.Engine. Simulated clients resolve a name for each connection, so
// redirects have no effect on them.
func (m *machine) Redirect(context.Context, string, []vip.Redirect) error { return nil }
