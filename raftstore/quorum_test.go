package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/raftstore"
)

// condition is what is wrong with a server.
type condition string

const (
	// dead servers respond to nothing, and slow ones to everything but the polls of their health.
	dead condition = "dead"
	slow condition = "slow"
	// A server with a hung disk responds to heartbeats and polls, but stores no entry.
	hungDisk condition = "hung disk"
	// A leaving server has been removed by an operator, and is still running.
	leaving condition = "leaving"
)

// piloted is an in-memory cluster whose servers run autopilot with its default settings.
type piloted struct {
	t          *testing.T
	stores     map[string]*raftstore.Store
	conditions sync.Map
}

func (c *piloted) has(id string, want condition) bool {
	got, _ := c.conditions.Load(id)
	return got == want
}

// faulty is a transport that fails as the conditions of the servers require.
type faulty struct {
	*raft.InmemTransport
	cluster *piloted
}

// AppendEntries implements raft.Transport.
func (f faulty) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	if f.cluster.has(string(id), dead) || (f.cluster.has(string(id), hungDisk) && len(args.Entries) > 0) {
		time.Sleep(2 * time.Second)
		return errors.New("timeout")
	}
	return f.InmemTransport.AppendEntries(id, to, args, r)
}

// AppendEntriesPipeline implements raft.Transport.
func (faulty) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// RequestPreVote implements raft.WithPreVote.
func (f faulty) RequestPreVote(id raft.ServerID, to raft.ServerAddress, args *raft.RequestPreVoteRequest, r *raft.RequestPreVoteResponse) error {
	if f.cluster.has(string(id), dead) || f.cluster.has(string(f.LocalAddr()), dead) {
		return errors.New("timeout")
	}
	return f.InmemTransport.RequestPreVote(id, to, args, r)
}

// withAutopilot runs f in virtual time, once a cluster has settled. followers are its voters other than
// the leader. If bare is set, the transports have only the methods that raft.Transport requires.
func withAutopilot(t *testing.T, voters, spares int, bare bool, f func(c *piloted, followers []string)) {
	synctest.Test(t, func(t *testing.T) {
		c := &piloted{t: t, stores: map[string]*raftstore.Store{}}
		var all raft.Configuration
		var transports []*raft.InmemTransport
		for n := range voters + spares {
			address, transport := raft.NewInmemTransport(raft.ServerAddress(fmt.Sprint("s", n)))
			server := raft.Server{ID: raft.ServerID(address), Address: address}
			if n >= voters {
				server.Suffrage = raft.Nonvoter
			}
			all.Servers, transports = append(all.Servers, server), append(transports, transport)
		}
		for _, transport := range transports {
			for _, other := range transports {
				transport.Connect(other.LocalAddr(), other)
			}
			c.open(all, transport, bare)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var pilots sync.WaitGroup
		defer func() {
			cancel()
			c.conditions.Clear()
			pilots.Wait()
			for _, s := range c.stores {
				if err := s.Close(t.Context()); err != nil {
					t.Error(err)
				}
			}
		}()
		for _, s := range c.stores {
			pilots.Go(func() {
				if err := s.Autopilot(ctx, raftstore.VoterPolicy{Servers: c.servers, Stats: c.stats}); !errors.Is(err, context.Canceled) {
					t.Errorf("autopilot: %v", err)
				}
			})
		}
		time.Sleep(30 * time.Second)
		leader, ids := c.committed()
		f(c, slices.DeleteFunc(ids, func(id string) bool { return id == leader }))
	})
}

func (c *piloted) open(all raft.Configuration, transport *raft.InmemTransport, bare bool) {
	log, snapshots, conf := raft.NewInmemStore(), raft.NewInmemSnapshotStore(), raft.DefaultConfig()
	conf.LocalID, conf.Logger = raft.ServerID(transport.LocalAddr()), hclog.NewNullLogger()
	if err := raft.BootstrapCluster(conf, log, log, snapshots, transport, all); err != nil {
		c.t.Fatal(err)
	}
	config := raftstore.Config{
		ID: string(conf.LocalID), Transport: faulty{transport, c}, Logger: quiet(),
		Stores: &raftstore.Stores{Log: log, Stable: log, Snapshots: snapshots},
	}
	if bare {
		config.Transport = struct{ raft.Transport }{config.Transport}
	}
	store, err := raftstore.Open(c.t.Context(), config, &journal{})
	if err != nil {
		c.t.Fatal(err)
	}
	c.stores[config.ID] = store
}

func (c *piloted) servers() map[string]raftstore.ServerInfo {
	all := map[string]raftstore.ServerInfo{}
	for id := range c.stores {
		all[id] = raftstore.ServerInfo{Address: id}
		if c.has(id, leaving) {
			all[id] = raftstore.ServerInfo{Health: raftstore.Left, NeverVotes: true}
		}
	}
	return all
}

func (c *piloted) stats(_ context.Context, ids []string) map[string]raftstore.ServerStats {
	all := map[string]raftstore.ServerStats{}
	for _, id := range ids {
		if s := c.stores[id].Stats(); !c.has(id, dead) && !c.has(id, slow) {
			all[id] = raftstore.ServerStats{LastContact: s.LastContact, LastTerm: s.LastTerm, LastIndex: s.LastIndex}
		}
	}
	return all
}

// committed commits an entry, and returns the leader and the voters.
func (c *piloted) committed() (leader string, voters []string) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(c.t.Context(), 10*time.Second)
	defer cancel()
	for id, s := range c.stores {
		if !s.Stats().IsLeader || s.Barrier(ctx) != nil {
			continue
		}
		for _, m := range s.Members() {
			if m.Voter {
				voters = append(voters, m.ID)
			}
		}
		return id, voters
	}
	c.t.Fatal("invariant: the cluster has lost its quorum")
	return "", nil
}

func TestLeavingVoterStaysWhileTheQuorumNeedsIt(t *testing.T) {
	withAutopilot(t, 5, 0, false, func(c *piloted, followers []string) {
		c.conditions.Store(followers[0], dead)
		c.conditions.Store(followers[1], dead)
		time.Sleep(15 * time.Second)
		c.conditions.Store(followers[2], leaving)
		time.Sleep(15 * time.Second)
		c.committed()

		c.conditions.Delete(followers[0])
		time.Sleep(time.Minute)
		if _, voters := c.committed(); slices.Contains(voters, followers[2]) {
			c.t.Errorf("the voters are %v, although %s has left", voters, followers[2])
		}
	})
}

func TestReplacingSlowVoterKeepsTheQuorum(t *testing.T) {
	for _, other := range []condition{hungDisk, dead} {
		// The other voter fails before, while or after the slow one is replaced.
		for delay := time.Duration(0); delay < 10*time.Second; delay += 700 * time.Millisecond {
			withAutopilot(t, 3, 1, false, func(c *piloted, followers []string) {
				c.conditions.Store(followers[0], slow)
				time.Sleep(delay)
				c.conditions.Store(followers[1], other)
				time.Sleep(15 * time.Second)
				c.conditions.Delete(followers[0])
				time.Sleep(30 * time.Second)
				c.committed()
			})
		}
	}
}

func TestVoterKeepsItsVoteThroughMissedPolls(t *testing.T) {
	withAutopilot(t, 3, 1, false, func(c *piloted, followers []string) {
		for range 10 {
			c.conditions.Store(followers[0], slow)
			time.Sleep(3 * time.Second)
			c.conditions.Clear()
			time.Sleep(2300 * time.Millisecond)
			if _, voters := c.committed(); !slices.Contains(voters, followers[0]) {
				c.t.Fatalf("the voters are %v after %s was slow for 3 s", voters, followers[0])
			}
		}
	})
}

func TestLostVoterIsReplaced(t *testing.T) {
	for _, bare := range []bool{false, true} {
		for _, fault := range []condition{dead, slow} {
			withAutopilot(t, 3, 1, bare, func(c *piloted, followers []string) {
				c.conditions.Store(followers[0], fault)
				time.Sleep(30 * time.Second)
				if _, voters := c.committed(); len(voters) != 3 || slices.Contains(voters, followers[0]) {
					c.t.Errorf("bare transport %t: the voters are %v, although %s is %s", bare, voters, followers[0], fault)
				}
			})
		}
	}
}
