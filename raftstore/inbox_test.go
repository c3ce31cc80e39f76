package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
)

// tcpServer uses the library's network transport. Unlike the in-memory transport, that has a separate
// path for heartbeats.
type tcpServer struct {
	*raft.NetworkTransport
	store   *raftstore.Store
	log     *stalledLog
	journal journal
	// link intercepts outgoing calls, unless it is nil.
	link atomic.Pointer[link]
}

// link may delay or drop a call, which send makes.
type link func(to raft.ServerID, isHeartbeat bool, send func() error) error

func (s *tcpServer) intercept(l link) { s.link.Store(&l) }

func (s *tcpServer) call(to raft.ServerID, isHeartbeat bool, send func() error) error {
	if l := s.link.Load(); l != nil {
		return (*l)(to, isHeartbeat, send)
	}
	return send()
}

func (s *tcpServer) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	isHeartbeat := args.PrevLogEntry == 0 && len(args.Entries) == 0
	return s.call(id, isHeartbeat, func() error { return s.NetworkTransport.AppendEntries(id, to, args, r) })
}

// unpipelined sends all entries through the link.
type unpipelined struct{ *tcpServer }

func (unpipelined) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

func (s unpipelined) RequestVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestVoteRequest, r *raft.RequestVoteResponse) error {
	return s.call(id, false, func() error { return s.NetworkTransport.RequestVote(id, to, args, r) })
}

// stalledLog is a log whose writes take a while.
type stalledLog struct {
	*raft.InmemStore
	takes atomic.Int64
}

func (l *stalledLog) StoreLogs(entries []*raft.Log) error {
	time.Sleep(time.Duration(l.takes.Load()))
	return l.InmemStore.StoreLogs(entries)
}

// overTCP starts three voters on loopback, and returns them with the leader first.
func overTCP(t *testing.T, transport func(*tcpServer) raft.Transport) []*tcpServer {
	t.Helper()
	var all []*tcpServer
	var voters raft.Configuration
	for n := range 3 {
		network, err := raft.NewTCPTransport("127.0.0.1:0", nil, 3, 2*time.Second, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, &tcpServer{NetworkTransport: network, log: &stalledLog{InmemStore: raft.NewInmemStore()}})
		voters.Servers = append(voters.Servers, raft.Server{ID: raft.ServerID(fmt.Sprint("s", n)), Address: network.LocalAddr()})
	}
	for n, s := range all {
		stores := &raftstore.Stores{Log: s.log, Stable: s.log, Snapshots: raft.NewInmemSnapshotStore()}
		conf := raft.DefaultConfig()
		conf.LocalID = voters.Servers[n].ID
		err := raft.BootstrapCluster(conf, stores.Log, stores.Stable, stores.Snapshots, s, voters)
		if err == nil {
			config := raftstore.Config{ID: string(conf.LocalID), Stores: stores, Transport: transport(s), Logger: quiet()}
			s.store, err = raftstore.Open(t.Context(), config, &s.journal)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { closeStore(t, s.store) })
	}
	leader := commitEverywhere(t, all, "first")
	all[0], all[leader] = all[leader], all[0]
	return all
}

// commitEverywhere waits until all servers have applied a new entry, and returns the index of the leader.
func commitEverywhere(t *testing.T, all []*tcpServer, entry string) (leader int) {
	t.Helper()
	wait.Until(t, "commit "+entry, func(ctx context.Context) (err error) {
		for leader = range all {
			if _, _, err = all[leader].store.Propose(ctx, []byte(entry)); err == nil {
				break
			}
		}
		return err
	})
	for _, s := range all {
		wait.Until(t, "apply "+entry, wait.True(func() bool { return strings.HasSuffix(s.journal.text(), entry) }))
	}
	return leader
}

// The new leader's heartbeat is the first news of the election that reaches the old leader, whose lease
// still lasts. The old leader then gets a proposal.
func TestDeposedLeaderKeepsNoEntriesOfItsOwn(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	all := overTCP(t, func(s *tcpServer) raft.Transport { return unpipelined{s} })
	old, next := all[0], all[1]
	term := old.store.Stats().Term
	// Responses that were under way keep the lease. Their calls no longer reach the followers.
	old.intercept(func(_ raft.ServerID, isHeartbeat bool, _ func() error) error {
		if isHeartbeat {
			return nil
		}
		return errors.New("timeout")
	})
	for _, s := range all[1:] {
		s.intercept(func(to raft.ServerID, isHeartbeat bool, send func() error) error {
			if string(to) == old.store.ID() && !isHeartbeat {
				return errors.New("timeout")
			}
			return send()
		})
	}
	wait.Until(t, "the old leader hears of the election", wait.True(func() bool { return old.store.Stats().Term > term }), wait.Every(time.Millisecond))
	var proposals sync.WaitGroup
	for _, entry := range []string{"lost 1", "lost 2"} {
		proposals.Go(func() {
			if _, _, err := old.store.Propose(t.Context(), []byte(entry)); err == nil {
				t.Errorf("invariant: the old leader has committed %q", entry)
			}
		})
	}
	commitEverywhere(t, all[1:], "acknowledged")
	for _, s := range all {
		s.link.Store(nil)
	}
	proposals.Wait()
	commitEverywhere(t, all, "last")
	if got, want := old.journal.text(), next.journal.text(); got != want {
		t.Errorf("invariant: the old leader has applied %q, and the others %q", got, want)
	}
}

func TestStalledDisksCauseNoElectionOverTCP(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	for name, stalled := range map[string][]int{"leader": {0}, "one follower": {1}, "both followers": {1, 2}, "all": {0, 1, 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := overTCP(t, func(s *tcpServer) raft.Transport { return s })
			leader := all[0].store
			term := leader.Stats().Term
			for _, n := range stalled {
				all[n].log.takes.Store(int64(5 * raftstore.LAN().Lease / 2))
			}
			if _, _, err := leader.Propose(t.Context(), []byte("slow")); err != nil {
				t.Errorf("the entry was not committed: %v", err)
			}
			for _, s := range all {
				s.log.takes.Store(0)
			}
			commitEverywhere(t, all, "last")
			if now := leader.Stats(); !now.IsLeader || now.Term != term {
				t.Errorf("it led in term %d, and now: %+v", term, now)
			}
		})
	}
}
