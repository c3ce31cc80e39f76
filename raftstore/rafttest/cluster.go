// Package rafttest runs in-memory raftstore clusters with partitions and
// crashes for tests, including inside testing/synctest. It uses the real Raft
// library with its in-memory transport and stores, not a model.
package rafttest

import (
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/raftstore"
)

// Cluster is a set of servers, addressed by index.
type Cluster struct {
	t       testing.TB
	log     *slog.Logger
	servers []*server
	machine func(i int) raftstore.Machine
	cut     map[[2]int]bool
	delay   atomic.Int64
	// heartbeat is the OnHeartbeat callback, if any.
	heartbeat atomic.Pointer[func(to string)]
}

// server is one server's disk and network, which survive its crashes.
type server struct {
	id        string
	log       *raft.InmemStore
	snapshots *raft.InmemSnapshotStore
	transport *raft.InmemTransport
	store     *raftstore.Store // nil while crashed
	writes    atomic.Int64     // latency of a log write
}

// disk is a log store with delayed writes.
type disk struct {
	*raft.InmemStore
	takes *atomic.Int64
}

// StoreLogs implements raft.LogStore.
func (d disk) StoreLogs(entries []*raft.Log) error {
	time.Sleep(time.Duration(d.takes.Load()))
	return d.InmemStore.StoreLogs(entries)
}

// New starts a cluster of n voters. A new machine is created each time a server
// starts. The caller must defer Close inside its synctest bubble.
func New(t testing.TB, n int, machine func(i int) raftstore.Machine) *Cluster {
	c := &Cluster{t: t, log: slog.New(slog.NewTextHandler(io.Discard, nil)), machine: machine, cut: map[[2]int]bool{}}
	var all raft.Configuration
	for i := range n {
		id := fmt.Sprintf("s%d", i)
		c.servers = append(c.servers, &server{id: id, log: raft.NewInmemStore(), snapshots: raft.NewInmemSnapshotStore()})
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)})
	}
	for _, s := range c.servers {
		conf := raft.DefaultConfig()
		conf.LocalID = raft.ServerID(s.id)
		conf.Logger = hclog.NewNullLogger()
		_, trans := raft.NewInmemTransport(raft.ServerAddress(s.id))
		if err := raft.BootstrapCluster(conf, s.log, s.log, s.snapshots, trans, all); err != nil {
			t.Fatalf("bootstrap %s: %v", s.id, err)
		}
	}
	for i := range n {
		c.Restart(i)
	}
	return c
}

// Len returns the number of servers, including crashed ones.
func (c *Cluster) Len() int { return len(c.servers) }

// Store returns a server's store, or nil while it is crashed.
func (c *Cluster) Store(i int) *raftstore.Store { return c.servers[i].store }

// Restart starts a server from the contents of its disk.
func (c *Cluster) Restart(i int) {
	c.t.Helper()
	s := c.servers[i]
	if s.store != nil {
		c.t.Fatalf("%s runs already", s.id)
	}
	_, s.transport = raft.NewInmemTransportWithTimeout(raft.ServerAddress(s.id), 200*time.Millisecond)
	c.connect()
	store, err := raftstore.Open(c.t.Context(), raftstore.Config{
		ID: s.id, Transport: slow{s.transport, &c.delay, &c.heartbeat}, Logger: c.log,
		Stores: &raftstore.Stores{Log: disk{s.log, &s.writes}, Stable: s.log, Snapshots: s.snapshots},
	}, c.machine(i))
	if err != nil {
		c.t.Fatalf("open %s: %v", s.id, err)
	}
	s.store = store
}

// Slow delays all subsequent calls between servers.
func (c *Cluster) Slow(by time.Duration) { c.delay.Store(int64(by)) }

// SlowDisk delays all subsequent writes to a server's log.
func (c *Cluster) SlowDisk(i int, by time.Duration) { c.servers[i].writes.Store(int64(by)) }

// OnHeartbeat calls f with the recipient's ID for each subsequent heartbeat. f
// is called from several goroutines.
func (c *Cluster) OnHeartbeat(f func(to string)) { c.heartbeat.Store(&f) }

// slow is a transport with delayed calls.
type slow struct {
	*raft.InmemTransport
	by        *atomic.Int64
	heartbeat *atomic.Pointer[func(to string)]
}

// AppendEntries implements raft.Transport.
func (s slow) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	if f := s.heartbeat.Load(); f != nil && args.LeaderCommitIndex == 0 && len(args.Entries) == 0 {
		(*f)(string(id))
	}
	time.Sleep(time.Duration(s.by.Load()))
	// Like the network transport, decode into the memory that the response already has.
	var received raft.AppendEntriesResponse
	if err := s.InmemTransport.AppendEntries(id, to, args, &received); err != nil {
		return err
	}
	received.ID, received.Addr = append(response.ID[:0], received.ID...), append(response.Addr[:0], received.Addr...)
	*response = received
	return nil
}

// AppendEntriesPipeline implements raft.Transport. Pipelining is disabled while
// there is a delay, so that all calls are delayed.
func (s slow) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	if s.by.Load() > 0 {
		return nil, raft.ErrPipelineReplicationNotSupported
	}
	return s.InmemTransport.AppendEntriesPipeline(id, to)
}

// RequestVote implements raft.Transport.
func (s slow) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, response *raft.RequestVoteResponse) error {
	time.Sleep(time.Duration(s.by.Load()))
	return s.InmemTransport.RequestVote(id, to, args, response)
}

// RequestPreVote implements raft.WithPreVote.
func (s slow) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, response *raft.RequestPreVoteResponse) error {
	time.Sleep(time.Duration(s.by.Load()))
	return s.InmemTransport.RequestPreVote(id, to, args, response)
}

// Crash stops a server and preserves its disk.
func (c *Cluster) Crash(i int) {
	c.t.Helper()
	s := c.servers[i]
	if s.store == nil {
		return
	}
	if err := s.store.Close(c.t.Context()); err != nil {
		c.t.Errorf("close %s: %v", s.id, err)
	}
	s.store = nil
	c.connect()
}

// Close stops all servers.
func (c *Cluster) Close() {
	for i := range c.servers {
		c.Crash(i)
	}
}

// Cut breaks the connection between two servers in both directions.
func (c *Cluster) Cut(a, b int) {
	c.cut[[2]int{min(a, b), max(a, b)}] = true
	c.connect()
}

// Isolate partitions a server from all others.
func (c *Cluster) Isolate(i int) {
	for other := range c.servers {
		if other != i {
			c.Cut(i, other)
		}
	}
}

// Heal restores all connections.
func (c *Cluster) Heal() {
	clear(c.cut)
	c.connect()
}

// connect updates the transports to reflect the current partitions and crashes.
func (c *Cluster) connect() {
	for i, a := range c.servers {
		for j, b := range c.servers {
			if i == j || a.transport == nil || b.transport == nil {
				continue
			}
			if c.cut[[2]int{min(i, j), max(i, j)}] {
				a.transport.Disconnect(raft.ServerAddress(b.id))
			} else {
				a.transport.Connect(raft.ServerAddress(b.id), b.transport)
			}
		}
	}
}

// Leader waits for a leader that can reach a quorum, and returns its index.
func (c *Cluster) Leader(within time.Duration) int {
	c.t.Helper()
	leader := -1
	wait.Until(c.t, "elect a leader", wait.Reason(func() string {
		for i, s := range c.servers {
			if s.store != nil && c.reaches(i) && s.store.Stats().IsLeader {
				leader = i
				return ""
			}
		}
		return "no leader reaches a quorum"
	}), wait.Within(within), wait.Every(10*time.Millisecond))
	return leader
}

// reaches reports whether a server can reach a majority.
func (c *Cluster) reaches(i int) bool {
	n := 0
	for j, s := range c.servers {
		if s.store != nil && (i == j || !c.cut[[2]int{min(i, j), max(i, j)}]) {
			n++
		}
	}
	return 2*n > len(c.servers)
}
