package raftstore

import (
	"sync"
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

// Store finds these methods with a type assertion, and would silently stop tracking contacts.
var _, _ transport = (*raft.NetworkTransport)(nil), (*raft.InmemTransport)(nil)

// contacts is a transport that records when each follower last responded, and when a request to it
// last failed. It changes no request and no response.
type contacts struct {
	transport
	inbox *inbox
	// activity wakes the transport's pipelines, and resend is their interval for unchanged state.
	activity *activity
	resend   time.Duration

	mu            sync.Mutex
	heard, failed map[raft.ServerID]time.Time
}

// newContacts wraps t, which may be nil. The caller must close the inbox.
func newContacts(t transport, resend time.Duration, a *activity) *contacts {
	var incoming <-chan raft.RPC
	if t != nil {
		incoming = t.Consumer()
	}
	return &contacts{
		transport: t, inbox: newInbox(incoming), resend: resend, activity: a,
		heard: map[raft.ServerID]time.Time{}, failed: map[raft.ServerID]time.Time{},
	}
}

// AppendEntriesPipeline implements raft.Transport.
func (c *contacts) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := c.transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, c.activity, c.resend, func() { c.record(c.heard, id) }), nil
}

// AppendEntries implements raft.Transport. A failure wakes the pipelines, because the follower may
// have restarted, which a pipeline detects only when it sends.
func (c *contacts) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, r *raft.AppendEntriesResponse) error {
	if err := c.transport.AppendEntries(id, to, args, r); err != nil {
		c.record(c.failed, id)
		c.activity.wake()
		return err
	}
	c.record(c.heard, id)
	return nil
}

func (c *contacts) record(times map[raft.ServerID]time.Time, id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	times[id] = time.Now()
}

// last returns when a server last responded, and when a request to it last failed. The zero time means never.
func (c *contacts) last(id string) (heard, failed time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.heard[raft.ServerID(id)], c.failed[raft.ServerID(id)]
}
