package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// transport is the set of interfaces that all of the library's transports
// implement.
type transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// Store finds these methods with a type assertion, and would silently stop extending the lease.
var _, _ transport = (*raft.NetworkTransport)(nil), (*raft.InmemTransport)(nil)

// lease is a transport that extends the library's leader lease, which cannot be changed
// at run time. While the timeouts are raised (factor > 1), it FABRICATES a successful reply
// to a heartbeat that is slow or has failed, provided that the follower really replied within
// the extended lease.
//
// Commits are unaffected, because entries need real replies from a majority. But
// raft.Raft.VerifyLeader counts heartbeat replies, so a deposed leader can pass it. Never
// rely on VerifyLeader; commit a barrier to confirm leadership.
type lease struct {
	// failures maps server IDs to the time of the last failed request.
	failures sync.Map

	transport
	usual  time.Duration
	factor atomic.Int64
	asking sync.WaitGroup
	// activity wakes the transport's pipelines.
	activity *activity

	mu      sync.Mutex
	answers map[raft.ServerID]*answer
	// heard maps each server to the time of its last real response.
	heard map[raft.ServerID]time.Time
}

// answer is a server's latest heartbeat response in a term.
type answer struct {
	term uint64
	// at is the time of the last response or, initially, of the first request.
	at       time.Time
	response raft.AppendEntriesResponse
	// asked is closed when the heartbeat in flight completes with err. It is
	// nil if none is in flight.
	asked chan struct{}
	err   error
}

func newLease(t transport, usual time.Duration, a *activity) *lease {
	l := &lease{transport: t, usual: usual, activity: a, answers: map[raft.ServerID]*answer{}, heard: map[raft.ServerID]time.Time{}}
	l.factor.Store(1)
	return l
}

// AppendEntriesPipeline implements raft.Transport.
func (l *lease) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := l.transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, l.activity), nil
}

var errSlow = errors.New("no response yet")

// AppendEntries implements raft.Transport.
func (l *lease) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	heartbeat := len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0
	factor := time.Duration(l.factor.Load())
	if !heartbeat || factor == 1 {
		return l.send(id, to, args, response)
	}
	a, asked := l.ask(id, to, args)
	timeout := time.NewTimer(l.usual / 2)
	defer timeout.Stop()
	err := errSlow
	select {
	case <-asked:
		l.mu.Lock()
		err = a.err
		l.mu.Unlock()
	case <-timeout.C:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		*response = a.response
	case time.Since(a.at) > l.usual*factor:
		return err
	default:
		// The library reuses both structures, and decodes later responses into this one. If it shared
		// the request's ID and Addr, later heartbeats would name the follower as the leader.
		header := raft.RPCHeader{ProtocolVersion: args.ProtocolVersion}
		*response = raft.AppendEntriesResponse{RPCHeader: header, Term: args.Term, Success: true}
	}
	return nil
}

// send sends a request and wakes the pipelines if it fails. The follower may
// have restarted, which a pipeline detects only when it sends.
func (l *lease) send(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := l.transport.AppendEntries(id, to, args, response)
	if err != nil {
		l.failures.Store(id, time.Now())
		l.activity.wake()
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard[id] = time.Now()
	return nil
}

// lastFailure returns when a request to a server last failed, or the zero time.
func (l *lease) lastFailure(id raft.ServerID) time.Time {
	stored, _ := l.failures.Load(id)
	at, _ := stored.(time.Time)
	return at
}

// answered returns when a server last responded, or the zero time if it never
// has.
func (l *lease) answered(id raft.ServerID) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heard[id]
}

// reachable reports whether a server has responded within the lease, and no request has failed since.
func (l *lease) reachable(id string) bool {
	at := l.answered(raft.ServerID(id))
	return time.Since(at) <= l.usual*time.Duration(l.factor.Load()) && at.After(l.lastFailure(raft.ServerID(id)))
}

// ask sends a heartbeat unless one is already in flight to that server.
func (l *lease) ask(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest) (*answer, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.answers[id]
	if a == nil || a.term != args.Term {
		a = &answer{term: args.Term, at: time.Now()}
		l.answers[id] = a
	}
	if a.asked != nil {
		return a, a.asked
	}
	asked := make(chan struct{})
	a.asked = asked
	l.asking.Go(func() {
		var response raft.AppendEntriesResponse
		err := l.send(id, to, args, &response)
		l.mu.Lock()
		defer l.mu.Unlock()
		if a.asked, a.err = nil, err; err == nil {
			a.at, a.response = time.Now(), response
		}
		close(asked)
	})
	return a, asked
}
