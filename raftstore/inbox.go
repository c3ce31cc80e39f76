package raftstore

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// inbox passes all incoming requests, including heartbeats, to the library's main loop.
//
// The library would handle a heartbeat on the connection's goroutine. If that changes the term under
// an old leader's main loop, the loop appends entries with the new leader's term, and they are never
// replaced (hashicorp/raft#695).
type inbox struct {
	requests chan raft.RPC
	// server is nil until the library has started.
	server atomic.Pointer[raft.Raft]
	// acknowledged is the time of the last heartbeat that did not reach the main loop, or nil.
	acknowledged atomic.Pointer[time.Time]

	closed     chan struct{}
	closing    sync.Once
	forwarding sync.WaitGroup
}

// busyAfter is the time for which a heartbeat waits for the main loop.
const busyAfter = 25 * time.Millisecond

// newInbox forwards the requests of a transport. The caller must close it.
func newInbox(from <-chan raft.RPC) *inbox {
	in := &inbox{requests: make(chan raft.RPC), closed: make(chan struct{})}
	in.forwarding.Go(func() { in.forward(from) })
	return in
}

func (in *inbox) forward(from <-chan raft.RPC) {
	for {
		var rpc raft.RPC
		select {
		case rpc = <-from:
		case <-in.closed:
			return
		}
		select {
		case in.requests <- rpc:
		case <-in.closed:
			return
		}
	}
}

// heartbeat passes a heartbeat to the main loop. If the loop is busy and the heartbeat would change
// nothing, it is acknowledged here, so that followers with slow disks do not cost the leader its lease.
// The loop records the contact itself when its write ends.
func (in *inbox) heartbeat(rpc raft.RPC) {
	for {
		select {
		case in.requests <- rpc:
			return
		case <-in.closed:
			rpc.Respond(nil, raft.ErrRaftShutdown)
			return
		case <-time.After(busyAfter):
		}
		if request, ok := rpc.Command.(*raft.AppendEntriesRequest); ok && in.follows(request.Term) {
			now := time.Now()
			in.acknowledged.Store(&now)
			rpc.Respond(&raft.AppendEntriesResponse{Term: request.Term, Success: true}, nil)
			return
		}
	}
}

func (in *inbox) follows(term uint64) bool {
	server := in.server.Load()
	return server != nil && server.State() == raft.Follower && server.CurrentTerm() == term
}

func (in *inbox) close() {
	in.closing.Do(func() { close(in.closed) })
	in.forwarding.Wait()
}

// Consumer implements raft.Transport.
func (c *contacts) Consumer() <-chan raft.RPC { return c.inbox.requests }

// SetHeartbeatHandler implements raft.Transport. It ignores the library's handler; see inbox.
func (c *contacts) SetHeartbeatHandler(func(raft.RPC)) {
	c.transport.SetHeartbeatHandler(c.inbox.heartbeat)
}

// lastContact returns when this server last heard from a leader, or the zero time.
func (s *Store) lastContact() time.Time {
	at := s.raft.LastContact()
	if acknowledged := s.contacts.inbox.acknowledged.Load(); acknowledged != nil && acknowledged.After(at) {
		return *acknowledged
	}
	return at
}
