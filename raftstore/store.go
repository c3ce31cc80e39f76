package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Store is one server of a cluster. It is safe for concurrent use.
type Store struct {
	id        string
	log       *slog.Logger
	address   raft.ServerAddress
	raft      *raft.Raft
	conf      *raft.Config
	stores    Stores
	transport raft.Transport
	directory *directory // nil if the caller supplied the stores
	fresh     bool
	transfers transfers
	contacts  *contacts
	// waits tracks the goroutines that run leader duties.
	waits sync.WaitGroup

	// answers tracks the goroutines that wait for the library's futures. None
	// are started once closing is set.
	answers  sync.WaitGroup
	activity activity
	mu       sync.Mutex
	closing  bool
}

// Open loads the server's persisted state and starts it. The Machine is
// restored from the newest snapshot, and the committed entries after it are
// applied once the server becomes the leader or hears from one. A server that
// is not in a cluster yet waits for Bootstrap. The caller must Close the Store.
func Open(ctx context.Context, c Config, m Machine) (*Store, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	s := &Store{id: c.ID, transport: c.Transport, log: c.Logger}
	rc, err := c.raft("unknown")
	if err != nil {
		return nil, err
	}
	if c.Stores != nil {
		s.stores = *c.Stores
	} else {
		if s.directory, err = openDirectory(c, rc); err != nil {
			return nil, err
		}
		s.stores, s.id = s.directory.Stores, s.directory.id
	}
	if err := s.start(c, m); err != nil {
		return nil, errors.Join(err, s.directory.close())
	}
	if err := ctx.Err(); err != nil {
		return nil, errors.Join(err, s.Close(ctx))
	}
	return s, nil
}

func (s *Store) start(c Config, m Machine) error {
	rc, err := c.raft(s.id)
	if err != nil {
		return err
	}
	s.conf = rc
	if s.transport == nil {
		_, s.transport = raft.NewInmemTransport(raft.ServerAddress(s.id))
	}
	s.address = s.transport.LocalAddr()
	has, err := raft.HasExistingState(s.stores.Log, s.stores.Stable, s.stores.Snapshots)
	if err != nil {
		return fmt.Errorf("read the Raft log: %w", err)
	}
	s.fresh = !has
	over := s.transport
	t, observable := over.(transport)
	s.contacts = newContacts(t, resendAfterCommits*rc.CommitTimeout, &s.activity)
	if observable {
		over = s.contacts
	}
	s.raft, err = raft.NewRaft(rc, fsm{m}, s.stores.Log, s.stores.Stable, s.stores.Snapshots, over)
	if err != nil {
		s.contacts.inbox.close()
		return fmt.Errorf("start Raft: %w", err)
	}
	s.contacts.inbox.server.Store(s.raft)
	if err := s.campaignIfAlone(); err != nil {
		s.contacts.inbox.close()
		return errors.Join(err, s.raft.Shutdown().Error())
	}
	return nil
}

// campaignIfAlone starts an election immediately if this server is the only voter, because there is
// no leader to wait for. The library checks for a leader whenever its heartbeat timeout is lowered.
func (s *Store) campaignIfAlone() error {
	voters := slices.DeleteFunc(s.Members(), func(m Member) bool { return !m.Voter })
	if len(voters) != 1 || voters[0].ID != s.id {
		return nil
	}
	usual := s.raft.ReloadableConfig()
	raised := usual
	raised.HeartbeatTimeout++
	raised.ElectionTimeout++
	if err := errors.Join(s.raft.ReloadConfig(raised), s.raft.ReloadConfig(usual)); err != nil {
		return fmt.Errorf("start an election: %w", err)
	}
	return nil
}

// ID returns this server's name in the cluster.
func (s *Store) ID() string { return s.id }

// Fresh reports whether the server was not in a cluster when it was opened.
func (s *Store) Fresh() bool { return s.fresh }

// Bootstrap creates a cluster with only this server. It returns ErrHasState if
// one already exists.
func (s *Store) Bootstrap(ctx context.Context) error {
	if !s.fresh {
		return ErrHasState
	}
	err := s.await(ctx, func() raft.Future {
		return s.raft.BootstrapCluster(raft.Configuration{Servers: []raft.Server{
			{ID: raft.ServerID(s.id), Address: s.address},
		}})
	})
	if errors.Is(err, raft.ErrCantBootstrap) {
		return fmt.Errorf("%w: %w", ErrHasState, err)
	}
	if err != nil {
		return err
	}
	return s.campaignIfAlone()
}

// Propose commits an entry and returns the Machine's result and the entry's
// index. If the context is done first, the outcome is unknown.
func (s *Store) Propose(ctx context.Context, data []byte) (result any, index uint64, err error) {
	var f raft.ApplyFuture
	if err := s.await(ctx, func() raft.Future {
		f = s.raft.Apply(data, enqueueTimeout)
		return f
	}); err != nil {
		return nil, 0, fmt.Errorf("propose: %w", err)
	}
	return f.Response(), f.Index(), nil
}

// Barrier returns when the Machine has applied everything committed before the
// call, so that a subsequent read is linearizable. It must be called on the
// leader.
func (s *Store) Barrier(ctx context.Context) error {
	if err := s.await(ctx, func() raft.Future { return s.raft.Barrier(enqueueTimeout) }); err != nil {
		return fmt.Errorf("barrier: %w", err)
	}
	return nil
}

// Snapshot writes a snapshot now. It succeeds if there is nothing new to write.
func (s *Store) Snapshot(ctx context.Context) error {
	err := s.await(ctx, func() raft.Future { return s.raft.Snapshot() })
	if err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot) {
		return nil
	}
	return fmt.Errorf("snapshot: %w", err)
}

// await calls the library and waits for the future or the context. A running
// library resolves every future, at the latest when leadership ends, but it may
// drop some after shutdown. Close therefore rejects new calls and waits for
// pending futures before it shuts the library down.
func (s *Store) await(ctx context.Context, ask func() raft.Future) error {
	if !s.begin() {
		return ErrClosed
	}
	f := ask()
	answer := make(chan error, 1)
	go func() {
		defer s.answers.Done()
		defer s.activity.end()
		answer <- f.Error()
	}()
	select {
	case err := <-answer:
		return s.translate(err)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// begin registers a pending future. It returns false once the store is closing.
func (s *Store) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing {
		return false
	}
	s.answers.Add(1)
	s.activity.begin()
	return true
}

// Stats is the Raft status of a server.
type Stats struct {
	IsLeader bool
	// Leader is the ID of the leader, or "" if none is known.
	Leader string
	// LeaderAddress is the leader's address.
	LeaderAddress string
	Term          uint64
	// Commit is the last index known to be committed, and Applied the last
	// index that the Machine has applied.
	Commit  uint64
	Applied uint64
	// LastIndex and LastTerm identify this server's newest entry.
	LastIndex uint64
	LastTerm  uint64
	// LastContact is the time since a follower last heard from its leader. It
	// is 0 on the leader, and negative if there has been no contact.
	LastContact time.Duration
}

// Stats returns this server's Raft status.
func (s *Store) Stats() Stats {
	address, leader := s.raft.LeaderWithID()
	st := Stats{
		IsLeader:      s.raft.State() == raft.Leader,
		Leader:        string(leader),
		LeaderAddress: string(address),
		Term:          s.raft.CurrentTerm(),
		Commit:        s.raft.CommitIndex(),
		Applied:       s.raft.AppliedIndex(),
		LastIndex:     s.raft.LastIndex(),
	}
	var last raft.Log
	if s.stores.Log.GetLog(st.LastIndex, &last) == nil {
		st.LastTerm = last.Term
	} else {
		// The entry is only in a snapshot. Fall back to the library's Stats,
		// which is slow.
		st.LastTerm, _ = strconv.ParseUint(s.raft.Stats()["last_log_term"], 10, 64)
	}
	if !st.IsLeader {
		st.LastContact = -1
		if at := s.lastContact(); !at.IsZero() {
			st.LastContact = time.Since(at)
		}
	}
	return st
}

// InContact reports whether a message from another server arrived within the
// last 6 × Timing.Commit. A false result proves nothing, because followers do
// not talk to each other.
func (s *Store) InContact(server string) bool {
	at, _ := s.contacts.last(server)
	if _, leader := s.raft.LeaderWithID(); string(leader) == server {
		at = s.lastContact()
	}
	return time.Since(at) <= 2*s.contacts.resend
}

// Close stops the server and waits for everything it started. The context is
// currently unused.
func (s *Store) Close(context.Context) error {
	s.mu.Lock()
	s.closing = true
	s.mu.Unlock()
	s.activity.begin() // Wake resting pipelines, which the shutdown waits for.
	s.answers.Wait()
	err := s.raft.Shutdown().Error()
	s.contacts.inbox.close()
	s.waits.Wait()
	if closer, ok := s.transport.(raft.WithClose); ok {
		err = errors.Join(err, closer.Close())
	}
	if err = errors.Join(err, s.directory.close()); err != nil {
		return fmt.Errorf("close the Raft log: %w", err)
	}
	return nil
}
