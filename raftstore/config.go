package raftstore

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/raftstore/internal/raftlog"
)

// Entry is one committed entry of the Raft log.
type Entry struct {
	Index uint64
	Term  uint64
	Data  []byte
}

// Machine is the state machine that the Raft log drives. Its methods are called
// from a single goroutine.
type Machine interface {
	// Apply applies an entry and returns the result for its proposer. It must
	// be deterministic across servers and replays, so it must not depend on
	// clocks, randomness or map order.
	Apply(Entry) any
	// Snapshot returns the current state and must be cheap. WriteTo runs while
	// later entries are applied, and must not see them.
	Snapshot() (io.WriterTo, error)
	// Restore replaces the state with the output of a snapshot's WriteTo.
	Restore(io.Reader) error
}

// Config configures a server's storage and behavior.
type Config struct {
	// Dir holds the Raft log, the snapshots and the server ID, and is readable
	// only by its owner. It is unused if Stores is set.
	Dir string
	// ID is the server's name in the cluster. If it is empty, the ID in Dir is
	// used, which is generated at the first start.
	ID string
	// Timing defaults to LAN.
	Timing Timing
	// Transport connects to the other servers. It is nil for a single-server
	// cluster.
	Transport raft.Transport
	// Stores replaces the files in Dir, for tests.
	Stores *Stores
	// SnapshotEvery is the number of entries between snapshots. About as many
	// entries are retained before the last snapshot. The default is 4096.
	SnapshotEvery uint64
	Logger        *slog.Logger
}

// Stores holds a server's persistent storage.
type Stores struct {
	Log       raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
}

// Timing holds the Raft timeouts. All servers of a cluster should use the same
// values.
type Timing struct {
	// Heartbeat is how long a follower waits without contact before it starts
	// an election. It checks at random intervals, so the actual wait is up to
	// three times as long.
	Heartbeat time.Duration
	// Election is how long a candidate waits before it retries.
	Election time.Duration
	// Lease is how long a leader without a quorum remains leader. It must not
	// exceed Heartbeat.
	Lease time.Duration
	// Commit is how long a leader waits before notifying followers of a commit
	// if it has nothing else to send.
	Commit time.Duration
}

// LAN returns timeouts for servers within a few milliseconds of each other. They
// tolerate a busy host that stalls for a second or more. A dead leader is replaced
// in 2 to 6 seconds.
func LAN() Timing {
	return Timing{
		Heartbeat: 2 * time.Second,
		Election:  2 * time.Second,
		// Match the heartbeat timeout: on a busy machine the leader may not be
		// scheduled for a while, and no follower starts an election sooner.
		Lease:  2 * time.Second,
		Commit: 25 * time.Millisecond,
	}
}

// WAN returns timeouts for servers in different cities. A slow link is not
// mistaken for a dead leader, which is replaced in 3 to 9 seconds.
func WAN() Timing {
	return Timing{
		Heartbeat: 3 * time.Second,
		Election:  3 * time.Second,
		Lease:     3 * time.Second,
		Commit:    50 * time.Millisecond,
	}
}

const (
	defaultSnapshotEvery = 4096
	snapshotCheck        = time.Minute
	snapshotsKept        = 2
	// enqueueTimeout is the timeout for a busy leader to accept an entry.
	enqueueTimeout = 5 * time.Second
)

func (c Config) validate() error {
	if c.Dir == "" && c.Stores == nil {
		return errors.New("raftstore: a directory is required")
	}
	if c.Stores != nil && c.ID == "" {
		return errors.New("raftstore: custom stores require an ID")
	}
	if c.Logger == nil {
		return errors.New("raftstore: a logger is required")
	}
	return nil
}

func (c Config) raft(id string) (*raft.Config, error) {
	t := c.Timing
	if t == (Timing{}) {
		t = LAN()
	}
	every := c.SnapshotEvery
	if every == 0 {
		every = defaultSnapshotEvery
	}
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(id)
	rc.HeartbeatTimeout = t.Heartbeat
	rc.ElectionTimeout = t.Election
	rc.LeaderLeaseTimeout = t.Lease
	rc.CommitTimeout = t.Commit
	rc.SnapshotThreshold = every
	rc.TrailingLogs = every
	rc.SnapshotInterval = snapshotCheck
	rc.Logger = raftlog.New(c.Logger)
	if err := raft.ValidateConfig(rc); err != nil {
		return nil, fmt.Errorf("raftstore: %w", err)
	}
	return rc, nil
}
