package raftstore

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	autopilot "github.com/hashicorp/raft-autopilot"

	"github.com/supervisord/supervisord/raftstore/internal/raftlog"
)

// Health is a server's membership status according to the application.
type Health int

// Health values. A server that is merely unreachable is still Alive; its
// ServerStats show the rest.
const (
	// Alive means that the server belongs to the cluster.
	Alive Health = iota
	// Failed means that the server is considered dead and may be removed.
	Failed
	// Left means that an operator removed the server.
	Left
)

// ServerInfo is the application's information about a server.
type ServerInfo struct {
	Address string
	Health  Health
	// NeverVotes means that the server is never promoted, and does not count toward the
	// number of voters.
	NeverVotes bool
}

// nodeNonvoter is autopilot's node type for a server that never votes.
const nodeNonvoter autopilot.NodeType = "nonvoter"

func (i ServerInfo) nodeType() autopilot.NodeType {
	if i.NeverVotes {
		return nodeNonvoter
	}
	return autopilot.NodeVoter
}

// ServerStats is the Raft log position that a server reports.
type ServerStats struct {
	// LastContact is the time since it last heard from the leader.
	LastContact time.Duration
	LastTerm    uint64
	LastIndex   uint64
}

// VoterPolicy supplies Autopilot with its settings and with information about
// the servers.
type VoterPolicy struct {
	// Servers returns the application's servers by ID, including those that
	// have left.
	Servers func() map[string]ServerInfo
	// Stats queries servers for their Raft log positions. Servers that do not
	// respond in time are omitted.
	Stats func(ctx context.Context, ids []string) map[string]ServerStats
	// Stable is how long a server must be healthy before it becomes a voter,
	// and unhealthy before it loses its vote. The default is 5s.
	Stable time.Duration
	// MaxVoters must be odd. The default is 5.
	MaxVoters int
}

const (
	defaultStable = 5 * time.Second
	defaultVoters = 5
	// maxBehind is the number of entries that a healthy server may lag.
	maxBehind = 1000
	// silent is the LastContact value that autopilot reads as no contact.
	silent = -1
)

// Autopilot manages the voters while this server is the leader. It selects an
// odd number of healthy servers (see voting), and removes servers that have
// left or failed, without ever losing the quorum. It uses
// hashicorp/raft-autopilot and returns when the context is done.
func (s *Store) Autopilot(ctx context.Context, w VoterPolicy) error {
	if w.Stable == 0 {
		w.Stable = defaultStable
	}
	if w.MaxVoters == 0 {
		w.MaxVoters = defaultVoters
	}
	return s.WhileLeader(ctx, func(ctx context.Context) error {
		t := &delegate{store: s, reachable: s.reachable, VoterPolicy: w, failed: make(chan string, 1)}
		pilot := autopilot.New(guarded{s.raft, s}, t,
			autopilot.WithPromoter(promoter{t}),
			autopilot.WithUpdateInterval(w.Stable/5),
			autopilot.WithReconcileInterval(w.Stable/2),
			autopilot.WithLogger(raftlog.New(s.log)))
		pilot.Start(ctx)
		t.dismiss(ctx)
		<-pilot.Stop()
		return ctx.Err()
	})
}

// delegate implements autopilot.ApplicationIntegration.
type delegate struct {
	VoterPolicy
	store *Store
	// reachable reports whether a follower responds to the leader's heartbeats.
	reachable func(candidate) bool
	// failed buffers one server that autopilot considers dead. Autopilot
	// reports any others again later.
	failed chan string

	mu    sync.Mutex
	state []candidate
}

// reachable reports whether a follower responds to the leader's heartbeats. If the transport cannot
// be observed, the follower's health is the only evidence.
func (s *Store) reachable(c candidate) bool {
	if s.contacts.transport == nil {
		return c.well
	}
	// Heartbeats are at most a fifth of the timeout apart.
	heard, failed := s.contacts.last(c.id)
	return time.Since(heard) <= s.conf.HeartbeatTimeout/4 && heard.After(failed)
}

// candidates returns the servers as of autopilot's last update.
func (t *delegate) candidates() []candidate {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.state)
}

// AutopilotConfig implements autopilot.ApplicationIntegration.
func (t *delegate) AutopilotConfig() *autopilot.Config {
	return &autopilot.Config{
		CleanupDeadServers: true, LastContactThreshold: t.Stable / 2, MaxTrailingLogs: maxBehind,
		ServerStabilizationTime: t.Stable,
	}
}

// KnownServers implements autopilot.ApplicationIntegration.
func (t *delegate) KnownServers() map[raft.ServerID]*autopilot.Server {
	all := map[raft.ServerID]*autopilot.Server{}
	for id, k := range t.Servers() {
		status := map[Health]autopilot.NodeStatus{Alive: autopilot.NodeAlive, Failed: autopilot.NodeFailed, Left: autopilot.NodeLeft}[k.Health]
		all[raft.ServerID(id)] = &autopilot.Server{
			ID: raft.ServerID(id), Name: id, Address: raft.ServerAddress(k.Address), NodeStatus: status,
			NodeType: k.nodeType(), IsLeader: id == t.store.id, RaftVersion: 3,
		}
	}
	return all
}

// FetchServerStats implements autopilot.ApplicationIntegration.
func (t *delegate) FetchServerStats(ctx context.Context, servers map[raft.ServerID]*autopilot.Server) map[raft.ServerID]*autopilot.ServerStats {
	var ids []string
	for id := range servers {
		ids = append(ids, string(id))
	}
	all := map[raft.ServerID]*autopilot.ServerStats{}
	for _, id := range ids {
		// Mark unresponsive servers as unhealthy. If they were omitted,
		// autopilot would reuse their last stats.
		all[raft.ServerID(id)] = &autopilot.ServerStats{LastContact: silent}
	}
	for id, k := range t.Stats(ctx, ids) {
		all[raft.ServerID(id)] = &autopilot.ServerStats{LastContact: k.LastContact, LastTerm: k.LastTerm, LastIndex: k.LastIndex}
	}
	return all
}

// NotifyState implements autopilot.ApplicationIntegration.
func (t *delegate) NotifyState(s *autopilot.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.state = candidates(s, t.state, time.Now(), t.Stable)
}

// RemoveFailedServer implements autopilot.ApplicationIntegration. It must not
// block.
func (t *delegate) RemoveFailedServer(k *autopilot.Server) {
	select {
	case t.failed <- string(k.ID):
	default:
	}
}

// candidates returns the servers in autopilot's state that vote or may vote. It finds changes of
// health by comparing with the previous result, because raft-autopilot 0.3.0 never updates StableSince.
func candidates(s *autopilot.State, previous []candidate, now time.Time, stable time.Duration) []candidate {
	var all []candidate
	for id, k := range s.Servers {
		if k.Server.NodeType == nodeNonvoter && !k.HasVotingRights() {
			continue
		}
		c := candidate{
			id: string(id), voter: k.HasVotingRights(), leader: k.State == autopilot.RaftLeader || id == s.Leader,
			well: k.Health.Healthy, since: now, left: k.Server.NodeStatus == autopilot.NodeLeft,
		}
		if n := slices.IndexFunc(previous, func(p candidate) bool { return p.id == c.id && p.well == c.well }); n >= 0 {
			c.since = previous[n].since
		}
		settled := now.Sub(c.since) >= stable
		c.stable, c.lost = c.well && settled, !c.well && settled
		all = append(all, c)
	}
	return all
}

func (t *delegate) remove(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(ctx, membershipTimeout)
	defer cancel()
	err := t.store.Remove(ctx, id)
	if err != nil && ctx.Err() == nil && !errors.Is(err, ErrClosed) {
		t.store.log.WarnContext(ctx, "cannot remove a server from the Raft cluster, retrying", "server", id, "err", err)
	}
}

// dismiss removes the servers that have left or failed, until the context is
// done.
func (t *delegate) dismiss(ctx context.Context) {
	tick := time.NewTicker(t.Stable / 5)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case id := <-t.failed:
			t.remove(ctx, id)
			continue
		case <-tick.C:
		}
		known := t.Servers()
		state := t.candidates()
		for _, m := range t.store.Members() {
			if known[m.ID].Health == Left && m.ID != t.store.id && (!m.Voter || removable(state, m.ID)) {
				t.remove(ctx, m.ID)
			}
		}
	}
}

// promoter implements autopilot.Promoter, which selects the voters.
type promoter struct{ *delegate }

// GetServerExt implements autopilot.Promoter.
func (promoter) GetServerExt(*autopilot.Config, *autopilot.ServerState) any { return nil }

// GetStateExt implements autopilot.Promoter.
func (promoter) GetStateExt(*autopilot.Config, *autopilot.State) any { return nil }

// GetNodeTypes implements autopilot.Promoter.
func (p promoter) GetNodeTypes(_ *autopilot.Config, s *autopilot.State) map[raft.ServerID]autopilot.NodeType {
	all := map[raft.ServerID]autopilot.NodeType{}
	known := p.Servers()
	for id := range s.Servers {
		all[id] = known[string(id)].nodeType()
	}
	return all
}

// IsPotentialVoter implements autopilot.Promoter.
func (promoter) IsPotentialVoter(k autopilot.NodeType) bool { return k == autopilot.NodeVoter }

// FilterFailedServerRemovals implements autopilot.Promoter. A server unknown to
// the application is never removed, because it has either just joined and is
// not registered yet, or is not managed by the application. A voter that has left
// may still be needed for the quorum, so only dismiss removes it.
func (promoter) FilterFailedServerRemovals(_ *autopilot.Config, _ *autopilot.State, f *autopilot.FailedServers) *autopilot.FailedServers {
	keep := *f
	keep.StaleNonVoters = nil
	keep.StaleVoters = nil
	hasLeft := func(k *autopilot.Server) bool { return k.NodeStatus == autopilot.NodeLeft }
	keep.FailedVoters = slices.DeleteFunc(slices.Clone(f.FailedVoters), hasLeft)
	return &keep
}

// CalculatePromotionsAndDemotions implements autopilot.Promoter.
func (p promoter) CalculatePromotionsAndDemotions(_ *autopilot.Config, s *autopilot.State) autopilot.RaftChanges {
	var changes autopilot.RaftChanges
	all := candidates(s, p.candidates(), time.Now(), p.Stable)
	for i, c := range all {
		all[i].unreachable = !c.leader && !p.reachable(c)
	}
	promote, demote := voting(all, p.MaxVoters)
	for _, id := range promote {
		changes.Promotions = append(changes.Promotions, raft.ServerID(id))
	}
	for _, id := range demote {
		changes.Demotions = append(changes.Demotions, raft.ServerID(id))
	}
	return changes
}

// guarded wraps the Raft library for autopilot. Close waits for its futures as
// for the Store's own, because the library may never resolve some after
// shutdown.
type guarded struct {
	*raft.Raft
	store *Store
}

func (g guarded) ask(f func() raft.IndexFuture) raft.IndexFuture {
	a := &sharedFuture{done: make(chan struct{})}
	if !g.store.begin() {
		a.err = ErrClosed
		close(a.done)
		return a
	}
	future := f()
	go func() {
		defer g.store.answers.Done()
		defer g.store.activity.end()
		if a.err = future.Error(); a.err == nil {
			a.index = future.Index()
		}
		close(a.done)
	}()
	return a
}

// sharedFuture is a future that supports multiple waiters. The library's futures
// support only one.
type sharedFuture struct {
	done  chan struct{}
	err   error
	index uint64
}

// Error implements raft.Future.
func (a *sharedFuture) Error() error { <-a.done; return a.err }

// Index implements raft.IndexFuture.
func (a *sharedFuture) Index() uint64 { <-a.done; return a.index }

// AddNonvoter implements autopilot.Raft.
func (g guarded) AddNonvoter(id raft.ServerID, a raft.ServerAddress, prev uint64, within time.Duration) raft.IndexFuture {
	return g.ask(func() raft.IndexFuture { return g.Raft.AddNonvoter(id, a, prev, within) })
}

// AddVoter implements autopilot.Raft.
func (g guarded) AddVoter(id raft.ServerID, a raft.ServerAddress, prev uint64, within time.Duration) raft.IndexFuture {
	return g.ask(func() raft.IndexFuture { return g.Raft.AddVoter(id, a, prev, within) })
}

// DemoteVoter implements autopilot.Raft.
func (g guarded) DemoteVoter(id raft.ServerID, prev uint64, within time.Duration) raft.IndexFuture {
	return g.ask(func() raft.IndexFuture { return g.Raft.DemoteVoter(id, prev, within) })
}

// RemoveServer implements autopilot.Raft.
func (g guarded) RemoveServer(id raft.ServerID, prev uint64, within time.Duration) raft.IndexFuture {
	return g.ask(func() raft.IndexFuture { return g.Raft.RemoveServer(id, prev, within) })
}
