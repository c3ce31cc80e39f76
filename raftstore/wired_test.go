package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// wired is a production-like cluster: each server has an on-disk Raft log and
// talks to the others over TLS on loopback.
type wired struct {
	t       testing.TB
	ca      pki.Authority
	timing  raftstore.Timing
	machine func(i int) raftstore.Machine
	servers []*wiredServer

	mu   sync.Mutex
	cuts map[[2]string]bool
}

type wiredServer struct {
	id, address, dir string
	identity         pki.Identity
	machine          raftstore.Machine
	store            *raftstore.Store // nil while stopped
	wire             *wire.Wire
	stop             func()
}

// newWired starts n servers. The first bootstraps and leads the cluster, the
// others follow, and autopilot assigns the votes. A test that is not about
// elections uses the WAN timing, with which a busy machine keeps its leader.
func newWired(t testing.TB, n int, timing raftstore.Timing, machine func(i int) raftstore.Machine) *wired {
	t.Helper()
	ca, err := pki.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	c := &wired{t: t, ca: ca, timing: timing, machine: machine, cuts: map[[2]string]bool{}}
	t.Cleanup(func() {
		for i := range c.servers {
			c.crash(i)
		}
	})
	for i := range n {
		s := &wiredServer{id: fmt.Sprint("s", i), address: testenv.FreeAddress(t), dir: filepath.Join(t.TempDir(), "state")}
		key, request, err := pki.NewRequest()
		if err != nil {
			t.Fatal(err)
		}
		cert, err := ca.Issue(request, s.id, s.id, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		s.identity = pki.Identity{CA: ca.Cert, Cert: cert, Key: key}
		c.servers = append(c.servers, s)
	}
	first := c.start(0)
	if err := first.Bootstrap(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := first.WaitLeading(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i := 1; i < n; i++ {
		c.start(i)
		if err := first.AddNonvoter(t.Context(), c.servers[i].id, c.servers[i].address); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

// start opens a server and runs its autopilot.
func (c *wired) start(i int) *raftstore.Store {
	c.t.Helper()
	s := c.servers[i]
	var err error
	s.wire, err = wire.Listen(wire.Options{
		Listen: s.address, Advertise: s.address, Identity: s.identity, Log: quiet(),
		Denied: func(other wire.Peer) bool { return c.cut(s.id, other.Server) },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	s.machine = c.machine(i)
	store, err := raftstore.Open(c.t.Context(), raftstore.Config{
		Dir: s.dir, ID: s.id, Timing: c.timing, Transport: s.wire.Transport(), Logger: quiet(), SnapshotEvery: 200,
	}, s.machine)
	if err != nil {
		c.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.t.Context()))
	done := make(chan error, 1)
	c.mu.Lock()
	s.store = store
	c.mu.Unlock()
	go func() {
		done <- store.Autopilot(ctx, raftstore.VoterPolicy{Servers: c.known, Stats: c.standing, Stable: 200 * time.Millisecond})
	}()
	s.stop = func() {
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) && !errors.Is(err, raftstore.ErrClosed) {
			c.t.Errorf("autopilot: %v", err)
		}
	}
	return store
}

// crash stops a server and preserves its disk.
func (c *wired) crash(i int) {
	c.t.Helper()
	s := c.servers[i]
	if s.store == nil {
		return
	}
	s.stop()
	if err := errors.Join(s.store.Close(context.WithoutCancel(c.t.Context())), s.wire.Close()); err != nil {
		c.t.Errorf("close %s: %v", s.id, err)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	s.store = nil
}

func (c *wired) cut(a, b string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cuts[[2]string{a, b}] || c.cuts[[2]string{b, a}]
}

func (c *wired) disconnect(i, k int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cuts[[2]string{c.servers[i].id, c.servers[k].id}] = true
}

func (c *wired) heal() {
	c.mu.Lock()
	defer c.mu.Unlock()
	clear(c.cuts)
}

// known and standing supply the application's data to autopilot.
func (c *wired) known() map[string]raftstore.ServerInfo {
	all := map[string]raftstore.ServerInfo{}
	for _, s := range c.servers {
		all[s.id] = raftstore.ServerInfo{Address: s.address}
	}
	return all
}

func (c *wired) standing(_ context.Context, ids []string) map[string]raftstore.ServerStats {
	c.mu.Lock()
	defer c.mu.Unlock()
	all := map[string]raftstore.ServerStats{}
	for _, s := range c.servers {
		if s.store == nil {
			continue
		}
		st := s.store.Stats()
		// The rig's short Stable must not make a server unhealthy between two heartbeats.
		if st.LastContact < c.timing.Heartbeat {
			st.LastContact = 0
		}
		all[s.id] = raftstore.ServerStats{LastContact: st.LastContact, LastTerm: st.LastTerm, LastIndex: st.LastIndex}
	}
	return all
}

// leader waits for a leader other than the given server.
func (c *wired) leader(not int) int {
	c.t.Helper()
	leader := -1
	wait.Until(c.t, "elect a leader", wait.True(func() bool {
		for i, s := range c.servers {
			if i != not && s.store != nil && s.store.Stats().IsLeader {
				leader = i
				return true
			}
		}
		return false
	}), wait.Every(5*time.Millisecond))
	return leader
}

// voting waits until there are n voters.
func (c *wired) voting(n int) {
	c.t.Helper()
	wait.Until(c.t, fmt.Sprint(n, " servers vote"), func(context.Context) error {
		voters := 0
		for _, m := range c.servers[c.leader(-1)].store.Members() {
			if m.Voter {
				voters++
			}
		}
		return wait.Expect(voters == n, "%d vote", voters)
	})
}

// Servers with on-disk logs are partitioned, restarted and asked to transfer
// leadership while their votes move. Meanwhile, leaders change and snapshots
// are taken and sent.
func TestOverTheRealPortReadsAndWritesAreLinearizable(t *testing.T) {
	testenv.CI(t)
	machines := make([]*registers, 5)
	// With short timeouts, short faults cause elections.
	const short = 250 * time.Millisecond
	timing := raftstore.Timing{Heartbeat: short, Election: short, Lease: short, Commit: short / 10}
	c := newWired(t, 5, timing, func(i int) raftstore.Machine {
		machines[i] = &registers{}
		return machines[i]
	})
	c.voting(5)
	all := make(targets, len(c.servers))
	up := func(i int) { all[i].Store(&target{c.servers[i].store, machines[i]}) }
	for i := range all {
		up(i)
	}
	disturb(t, all, 1, 500, func(dice *rand.Rand) {
		for range 24 {
			pause := time.Duration(dice.IntN(500)) * time.Millisecond
			switch i := dice.IntN(len(all)); dice.IntN(4) {
			case 0:
				// Sometimes stay away long enough to lose the vote.
				for k := range all {
					c.disconnect(i, k)
				}
				time.Sleep(time.Duration(dice.IntN(1500)) * time.Millisecond)
				c.heal()
			case 1:
				c.disconnect(i, (i+1)%len(all))
			case 2:
				all[i].Store(nil)
				c.crash(i)
				time.Sleep(pause)
				c.start(i)
				up(i)
			case 3:
				c.heal()
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
				// The server may just have lost its leadership or its
				// followers.
				_ = c.servers[c.leader(-1)].store.HandOver(ctx)
				cancel()
			}
			time.Sleep(pause)
		}
		c.heal()
	})
	c.voting(5)
	// All servers must converge, including those that were sent a snapshot.
	lead := c.servers[c.leader(-1)]
	if err := lead.store.Barrier(t.Context()); err != nil {
		t.Fatal(err)
	}
	for i, m := range machines {
		wait.Until(t, fmt.Sprint("server ", i, " catches up"), func(context.Context) error {
			want, got := machines[c.leader(-1)].all(), m.all()
			return wait.Expect(want == got, "it has %s, the leader %s", got, want)
		})
	}
}

// A nonvoter takes over the vote of a lost server.
func TestAutopilotReplacesLostVoter(t *testing.T) {
	t.Parallel()
	c := newWired(t, 4, raftstore.LAN(), func(int) raftstore.Machine { return &registers{} })
	c.voting(3)
	lead := c.leader(-1)
	votes := map[string]bool{}
	for _, m := range c.servers[lead].store.Members() {
		votes[m.ID] = m.Voter
	}
	gone, spare := -1, -1
	for i, s := range c.servers {
		switch {
		case !votes[s.id]:
			spare = i
		case i != lead:
			gone = i
		}
	}
	c.crash(gone)
	wait.Until(t, "replace the voter "+c.servers[gone].id, func(context.Context) error {
		now := map[string]bool{}
		for _, m := range c.servers[c.leader(-1)].store.Members() {
			now[m.ID] = m.Voter
		}
		return wait.Expect(now[c.servers[spare].id] && !now[c.servers[gone].id], "the votes are %v", now)
	})
}

// A leader without a majority appends entries that are later truncated from its
// log.
func TestRestartAfterLogTruncation(t *testing.T) {
	testenv.CI(t)
	machines := make([]*registers, 3)
	c := newWired(t, 3, raftstore.LAN(), func(i int) raftstore.Machine {
		machines[i] = &registers{}
		return machines[i]
	})
	c.voting(3)
	propose(t, c.servers[c.leader(-1)].store, "a=1")
	old := c.leader(-1)
	for i := range c.servers {
		c.disconnect(old, i)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
	defer cancel()
	if _, _, err := c.servers[old].store.Propose(ctx, []byte("a=2")); err == nil {
		t.Fatal("an entry was committed by a minority")
	}
	propose(t, c.servers[c.leader(old)].store, "b=3")
	c.heal()
	want := "map[a:1 b:3]"
	follows := func() {
		t.Helper()
		wait.Until(t, "the old leader follows", func(context.Context) error {
			got := machines[old].all()
			return wait.Expect(got == want, "it has %s, want %s", got, want)
		})
	}
	follows()
	c.crash(old)
	c.start(old)
	follows()
}

func BenchmarkCommitOverTheWire1KiB(b *testing.B) {
	c := newWired(b, 3, raftstore.LAN(), func(int) raftstore.Machine { return &registers{} })
	c.voting(3)
	s := c.servers[c.leader(-1)].store
	data := make([]byte, 1024)
	var took []time.Duration
	for b.Loop() {
		begin := time.Now()
		if _, _, err := s.Propose(b.Context(), data); err != nil {
			b.Fatal(err)
		}
		took = append(took, time.Since(begin))
	}
	report(b, took)
}

// BenchmarkFailover measures the time from losing the leader until its
// successor commits an entry. To the other servers, closing all of the leader's
// connections looks like a kill.
func BenchmarkFailover(b *testing.B) {
	benchmarkChange(b, func(c *wired, leader int) {
		for i := range c.servers {
			c.disconnect(leader, i)
		}
	})
}

// BenchmarkHandOver is like BenchmarkFailover, but the leader transfers its
// leadership.
func BenchmarkHandOver(b *testing.B) {
	benchmarkChange(b, func(c *wired, leader int) {
		if err := c.servers[leader].store.HandOver(b.Context()); err != nil {
			b.Fatal(err)
		}
	})
}

// report reports the median and the 90th and 99th percentiles.
func report(b *testing.B, took []time.Duration) {
	b.Helper()
	slices.Sort(took)
	for _, p := range []int{50, 90, 99} {
		b.ReportMetric(took[len(took)*p/100].Seconds()*1e3, fmt.Sprintf("p%d-ms", p))
	}
}

func benchmarkChange(b *testing.B, end func(c *wired, leader int)) {
	var took []time.Duration
	for b.Loop() {
		b.StopTimer()
		c := newWired(b, 3, raftstore.LAN(), func(int) raftstore.Machine { return &registers{} })
		c.voting(3)
		old := c.leader(-1)
		b.StartTimer()
		begin := time.Now()
		end(c, old)
		for done := false; !done; {
			_, _, err := c.servers[c.leader(old)].store.Propose(b.Context(), []byte("k=v"))
			done = err == nil
		}
		took = append(took, time.Since(begin))
		b.StopTimer()
		for i := range c.servers {
			c.crash(i)
		}
		b.StartTimer()
	}
	report(b, took)
}

// Recover a single server after the others are permanently lost.
func TestRecoverSingleServerFromLog(t *testing.T) {
	t.Parallel()
	machines := make([]*registers, 3)
	c := newWired(t, 3, raftstore.LAN(), func(i int) raftstore.Machine {
		machines[i] = &registers{}
		return machines[i]
	})
	c.voting(3)
	for n := range 5 {
		propose(t, c.servers[c.leader(-1)].store, fmt.Sprint("k", n, "=v"))
	}
	lead := c.leader(-1)
	last := c.servers[lead].store.Stats()
	for i := range c.servers {
		c.crash(i)
	}
	s := c.servers[lead]
	config := raftstore.Config{Dir: s.dir, ID: s.id, Logger: quiet()}
	if index, term, err := raftstore.Peek(config); err != nil || index < last.LastIndex || term < last.LastTerm {
		t.Errorf("its log goes to entry %d of term %d (%v), want %d of %d", index, term, err, last.LastIndex, last.LastTerm)
	}
	if err := raftstore.Recover(t.Context(), config, &registers{}, []raftstore.Member{{ID: s.id, Address: s.address, Voter: true}}); err != nil {
		t.Fatal(err)
	}
	store := c.start(lead)
	if err := store.WaitLeading(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got, want := machines[lead].all(), "map[k0:v k1:v k2:v k3:v k4:v]"; got != want {
		t.Errorf("it has %s, want %s", got, want)
	}
	propose(t, store, "k5=v")
}
