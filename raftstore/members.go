package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Member is one server of the cluster. Voters form the quorum; the others only
// replicate.
type Member struct {
	ID      string
	Address string
	Voter   bool
}

// membershipTimeout is the timeout for a busy leader to accept a membership change.
const membershipTimeout = 5 * time.Second

// Members returns the servers in this server's latest configuration, in the
// order in which they joined.
func (s *Store) Members() []Member {
	var out []Member
	// This future is already complete when it is returned.
	for _, k := range s.raft.GetConfiguration().Configuration().Servers {
		out = append(out, Member{ID: string(k.ID), Address: string(k.Address), Voter: k.Suffrage == raft.Voter})
	}
	return out
}

func (s *Store) member(id string) (m Member, known bool) {
	for _, m := range s.Members() {
		if m.ID == id {
			return m, true
		}
	}
	return Member{}, false
}

// AddNonvoter adds a server that replicates the Raft log. Autopilot may later
// make it a voter. An existing member keeps its role and gets the given
// address. It must be called on the leader.
func (s *Store) AddNonvoter(ctx context.Context, id, address string) error {
	m, known := s.member(id)
	if known && m.Address == address {
		// Confirm leadership even though nothing changes, because this may be a
		// stale leader.
		return s.Barrier(ctx)
	}
	err := s.await(ctx, func() raft.Future {
		if m.Voter {
			return s.raft.AddVoter(raft.ServerID(id), raft.ServerAddress(address), 0, membershipTimeout)
		}
		return s.raft.AddNonvoter(raft.ServerID(id), raft.ServerAddress(address), 0, membershipTimeout)
	})
	if err != nil {
		return fmt.Errorf("add server %s: %w", id, err)
	}
	return nil
}

// Remove removes a server from the cluster, and succeeds if it is not a member.
// It must be called on the leader. The last voter cannot be removed.
func (s *Store) Remove(ctx context.Context, id string) error {
	known := false
	others := 0
	for _, m := range s.Members() {
		switch {
		case m.ID == id:
			known = true
		case m.Voter:
			others++
		}
	}
	switch {
	case !known:
		return s.Barrier(ctx)
	case others == 0:
		return fmt.Errorf("remove server %s: %w", id, ErrAlone)
	}
	if err := s.await(ctx, func() raft.Future { return s.raft.RemoveServer(raft.ServerID(id), 0, membershipTimeout) }); err != nil {
		return fmt.Errorf("remove server %s: %w", id, err)
	}
	return nil
}

// HandOver transfers leadership to the first of the named voters that has no pending
// transfer, or else to the voter that responded most recently. It does nothing if this
// server is not the leader. It returns ErrAlone if there is no other voter, or if none
// of the named servers is one.
func (s *Store) HandOver(ctx context.Context, among ...string) error {
	if s.raft.State() != raft.Leader {
		return nil
	}
	voters := slices.DeleteFunc(s.Members(), func(m Member) bool { return !m.Voter || m.ID == s.id })
	named := slices.DeleteFunc(slices.Clone(voters), func(m Member) bool { return !slices.Contains(among, m.ID) })
	if len(voters) == 0 || (len(among) > 0 && len(named) == 0) {
		return ErrAlone
	}
	answered := map[string]time.Time{}
	failed := map[string]time.Time{}
	for _, m := range voters {
		answered[m.ID], failed[m.ID] = s.contacts.last(m.ID)
	}
	slices.SortStableFunc(voters, func(a, b Member) int { return answered[b.ID].Compare(answered[a.ID]) })
	for _, m := range append(named, voters...) {
		id := raft.ServerID(m.ID)
		if !s.transfers.offer(m.ID, s.raft.CurrentTerm(), answered[m.ID], failed[m.ID]) {
			continue
		}
		err := s.await(ctx, func() raft.Future { return s.raft.LeadershipTransferToServer(id, raft.ServerAddress(m.Address)) })
		if err != nil && s.raft.State() == raft.Leader {
			return fmt.Errorf("transfer leadership: %w", err)
		}
		return nil
	}
	return errors.New("transfer leadership: a recent transfer to every other voter has failed; try again when one is healthy")
}

// transfers records when each server was last offered the leadership. A second transfer
// to a voter whose replication is stalled makes the library reject all entries, and
// permanently if the leadership ends meanwhile (hashicorp/raft#696). The library must
// therefore never choose the voter.
type transfers struct {
	mu   sync.Mutex
	last map[string]transfer
}

type transfer struct {
	term uint64
	at   time.Time
}

// transferDrained is how long a voter must respond without a failure until its replication
// has consumed an earlier transfer. The library backs off for about 10 seconds at most.
const transferDrained = 15 * time.Second

// offer reports whether a transfer to a server is safe, and records it if so. answered and
// failed are the times of the server's last response and last failed request.
func (t *transfers) offer(id string, term uint64, answered, failed time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if last := t.last[id]; last.term == term && min(answered.Sub(last.at), answered.Sub(failed)) < transferDrained {
		return false
	}
	if t.last == nil {
		t.last = map[string]transfer{}
	}
	t.last[id] = transfer{term, time.Now()}
	return true
}

// readdress updates this server's address in the Raft configuration. The
// recorded address is unreachable if the server was alone until now or the
// operator has moved it.
func (s *Store) readdress(ctx context.Context) error {
	if m, known := s.member(s.id); !known || m.Address == string(s.address) {
		return nil
	}
	return s.AddNonvoter(ctx, s.id, string(s.address))
}

// Recover makes the given servers the members of the cluster whose Raft log is
// in the directory. Use it when the quorum is permanently lost. The machine
// applies every entry in the log, since no server can confirm which were
// committed. No server may have the directory open, and the abandoned servers
// must never return.
func Recover(ctx context.Context, c Config, m Machine, members []Member) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	rc, err := c.raft("unknown")
	if err != nil {
		return err
	}
	d, err := openDirectory(c, rc)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	if rc, err = c.raft(d.id); err != nil {
		return err
	}
	var all raft.Configuration
	for _, k := range members {
		suffrage := raft.Nonvoter
		if k.Voter {
			suffrage = raft.Voter
		}
		all.Servers = append(all.Servers, raft.Server{ID: raft.ServerID(k.ID), Address: raft.ServerAddress(k.Address), Suffrage: suffrage})
	}
	_, transport := raft.NewInmemTransport(raft.ServerAddress(d.id))
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := raft.RecoverCluster(rc, fsm{m}, d.Log, d.Stable, d.Snapshots, transport, all); err != nil {
		return fmt.Errorf("rewrite the configuration: %w", err)
	}
	return nil
}

// Peek returns the last index and term of the Raft log in a directory. The log
// with the later term, or with the higher index in the same term, is the more
// complete. No server may have the directory open.
func Peek(c Config) (lastIndex, lastTerm uint64, err error) {
	if err := c.validate(); err != nil {
		return 0, 0, err
	}
	rc, err := c.raft("unknown")
	if err != nil {
		return 0, 0, err
	}
	d, err := openDirectory(c, rc)
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, d.close()) }()
	if lastIndex, err = d.Log.LastIndex(); err != nil {
		return 0, 0, fmt.Errorf("read the Raft log: %w", err)
	}
	var last raft.Log
	if lastIndex > 0 {
		if err := d.Log.GetLog(lastIndex, &last); err != nil {
			return 0, 0, fmt.Errorf("read the Raft log: %w", err)
		}
	}
	return lastIndex, last.Term, nil
}
