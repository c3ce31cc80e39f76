package sim

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/peer"
)

// simNet connects the hosts, for both Raft and calls between daemons. Each cut
// is one-directional.
type simNet struct {
	sim *sim

	mu  sync.Mutex
	cut map[[2]string]bool
	// lasting holds the cuts that outlast the reboot of a host.
	lasting map[[2]string]bool
	// since is when a host lost the majority.
	since map[*simHost]time.Time
}

func newSimNet(s *sim) *simNet {
	return &simNet{sim: s, cut: map[[2]string]bool{}, lasting: map[[2]string]bool{}, since: map[*simHost]time.Time{}}
}

// alone returns how long a host has been without a majority, or 0 if it has
// one.
func (n *simNet) alone(h *simHost) time.Duration {
	n.mu.Lock()
	defer n.mu.Unlock()
	if at := n.since[h]; !at.IsZero() {
		return time.Since(at)
	}
	return 0
}

// count records which hosts have a majority.
func (n *simNet) count() {
	for _, h := range n.sim.allHosts() {
		has := n.majority(h)
		n.mu.Lock()
		if has {
			delete(n.since, h)
		} else if n.since[h].IsZero() {
			n.since[h] = time.Now()
		}
		n.mu.Unlock()
	}
}

// set cuts or restores one direction of a link.
func (n *simNet) set(from, to *simHost, cut bool) {
	n.mu.Lock()
	n.cut[[2]string{from.name, to.name}] = cut
	n.mu.Unlock()
	n.connect()
}

func (n *simNet) broken(from, to *simHost) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.cut[[2]string{from.name, to.name}] || n.lasting[[2]string{from.name, to.name}]
}

// setLasting is like set, for a cut that isolate does not undo.
func (n *simNet) setLasting(from, to *simHost, cut bool) {
	n.mu.Lock()
	n.lasting[[2]string{from.name, to.name}] = cut
	n.mu.Unlock()
	n.connect()
}

// isolate partitions a host from all others in both directions, or undoes that.
func (n *simNet) isolate(h *simHost, cut bool) {
	for _, other := range n.sim.allHosts() {
		if other != h {
			n.set(h, other, cut)
			n.set(other, h, cut)
		}
	}
}

func (n *simNet) heal() {
	n.mu.Lock()
	clear(n.cut)
	n.mu.Unlock()
	n.connect()
}

// connect updates the Raft transports to reflect the current cuts and crashes.
func (n *simNet) connect() {
	n.count()
	for _, a := range n.sim.allHosts() {
		for _, b := range n.sim.allHosts() {
			from, to := a.transport(), b.transport()
			if a == b || from == nil || to == nil {
				continue
			}
			if n.broken(a, b) || n.broken(b, a) {
				// The library's in-memory transport responds over the same
				// path, so a one-way cut is a full cut for Raft.
				from.Disconnect(to.LocalAddr())
			} else {
				from.Connect(to.LocalAddr(), to)
			}
		}
	}
}

// majority reports whether a host can reach more than half of the permanent hosts.
func (n *simNet) majority(h *simHost) bool {
	with := 0
	for _, other := range n.sim.hosts {
		if other == h || (other.process.Load() != nil && !n.broken(h, other) && !n.broken(other, h)) {
			with++
		}
	}
	return 2*with > len(n.sim.hosts)
}

// simPeers is one host's client for the other hosts.
type simPeers struct {
	*peer.Client
	net  *simNet
	from *simHost
}

// peers returns a client that makes every call of package peer over the simulated network.
func (n *simNet) peers(from *simHost) simPeers {
	p := simPeers{net: n, from: from}
	p.Client = peer.NewLinkedClient(from.name, p.link)
	return p
}

func dialError(address string, err error) error {
	return &net.OpError{Op: "dial", Net: "tcp", Err: fmt.Errorf("%s: %w", address, err)}
}

// to returns the daemon at an address after the simulated network delay.
func (p simPeers) to(ctx context.Context, address string) (*peer.Server, *simHost, error) {
	s := p.net.sim
	for _, h := range s.allHosts() {
		if h.peer() != address {
			continue
		}
		if p.net.broken(p.from, h) {
			select {
			case <-ctx.Done():
				return nil, nil, dialError(address, ctx.Err())
			case <-time.After(time.Second):
				return nil, nil, dialError(address, os.ErrDeadlineExceeded)
			}
		}
		time.Sleep(s.dice.Between("call/"+p.from.name, 100*time.Microsecond, 2*time.Millisecond))
		process := h.process.Load()
		if process == nil {
			return nil, nil, dialError(address, syscall.ECONNREFUSED)
		}
		return process.calls, h, nil
	}
	return nil, nil, dialError(address, syscall.EHOSTUNREACH)
}

// back returns an error if the response cannot reach the caller.
func (p simPeers) back(ctx context.Context, from *simHost) error {
	if p.net.broken(from, p.from) {
		<-ctx.Done()
		return ctx.Err()
	}
	if from.faults.calls.Load() && p.net.sim.dice.Chance("answer/"+p.from.name, 0.02) {
		return fmt.Errorf("read: %w", syscall.ECONNRESET)
	}
	return ctx.Err()
}

// link implements peer.Link.
func (p simPeers) link(ctx context.Context, address string, serve func(*peer.Server) error) error {
	server, h, err := p.to(ctx, address)
	if err != nil {
		return err
	}
	err = serve(server)
	return cmp.Or(p.back(ctx, h), err)
}

func (p simPeers) Propose(ctx context.Context, address string, proposal []byte) (exchange.Receipt, error) {
	send := func(ctx context.Context) (exchange.Receipt, error) {
		return p.Client.Propose(ctx, address, proposal)
	}
	w := p.net.sim.cfg.world
	if w == nil || w.congested.Load() == 0 || w.dice.Chance("congested/"+p.from.name, 0.5) {
		return send(ctx)
	}
	// The proposal arrives after its sender has given up.
	w.afterward(w.dice.Between("late/"+p.from.name, 0, 20*time.Second), func() {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		_, err := send(ctx)
		w.tracef("a late proposal of %s arrives: %v", p.from.name, err)
	})
	return exchange.Receipt{}, fmt.Errorf("read: %w", syscall.ECONNRESET)
}

// roundDelay returns how long the leader may take to commit a round in this scenario.
func (w *world) roundDelay() time.Duration {
	if slices.ContainsFunc(w.scenario.steps, func(st step) bool { return st.action == "congest" }) {
		return 3 * time.Second
	}
	return 0
}

// congest delays the leader's proposals for a while, and lets some of the other hosts' arrive late.
// If st.n is 1, containers of st.service also crash while a proposal is delayed.
func (w *world) congest(st step) {
	w.disturb(st.lasts, func() { w.congested.Add(1) }, func() { w.congested.Add(-1) })
	if st.n == 1 {
		w.disturb(st.lasts, func() { w.fragile.Store(&st.service) }, func() { w.fragile.Store(nil) })
	}
}

// crashInRound may crash a container after the leader has planned a round with it.
func (w *world) crashInRound() {
	service := w.fragile.Load()
	if service == nil || w.dice.Chance("round without a crash", 0.5) {
		return
	}
	if all := w.running(*service, 1000); len(all) > 0 {
		b := all[w.dice.Int("crash in a round", len(all))]
		w.harm()
		b.host.engine.Crash(b.id, 2)
	}
}

// bootstrap writes the initial Raft configuration to the disks of all hosts.
func (s *sim) bootstrap() {
	var all raft.Configuration
	for n, h := range s.hosts {
		suffrage := raft.Voter
		if n >= mostVoters(len(s.hosts)) {
			suffrage = raft.Nonvoter
		}
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(h.name), Address: raft.ServerAddress(h.peer()), Suffrage: suffrage})
	}
	for _, h := range s.hosts {
		conf := raft.DefaultConfig()
		conf.LocalID = raft.ServerID(h.name)
		conf.Logger = hclog.NewNullLogger()
		_, transport := raft.NewInmemTransport(raft.ServerAddress(h.peer()))
		if err := raft.BootstrapCluster(conf, h.disk.Log, h.disk.Stable, h.disk.Snapshots, transport, all); err != nil {
			s.violated("5 restart: cannot begin the cluster on %s: %v", h.name, err)
		}
	}
}

// mostVoters returns the odd number of voters for the given number of hosts.
func mostVoters(hosts int) int { return min(5, hosts-1+hosts%2) }
