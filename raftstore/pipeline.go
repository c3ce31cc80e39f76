package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipeline brings entries to a follower, and leaves out what tells it nothing. The
// library repeats the newest commit every Timing.Commit, so that followers hear of one at
// once; mostly there was none. That is no heartbeat: those have a way of their own.
type pipeline struct {
	raft.AppendPipeline
	// told is what the follower knows once it has read all that was sent, at is when
	// that was last sent.
	told news
	at   time.Time
	// skipped is when a request was last left out; zero once one was sent.
	skipped time.Time
	// woken is closed by any request to the log since the previous AppendEntries.
	activity *activity
	woken    <-chan struct{}

	responses  chan raft.AppendFuture
	closed     chan struct{}
	closing    sync.Once
	forwarding sync.WaitGroup
}

// newPipeline wraps a pipeline of the library. The caller must Close it.
func newPipeline(inner raft.AppendPipeline, a *activity) *pipeline {
	p := &pipeline{AppendPipeline: inner, activity: a, responses: make(chan raft.AppendFuture), closed: make(chan struct{})}
	p.forwarding.Go(p.forward)
	return p
}

// forward passes responses on, and closes the connection after the first failure. The
// library stops reading responses then, but may still send. Such a send would block for
// ever: the follower would get heartbeats and no entries, and the leader could not shut
// down (hashicorp/raft#612).
func (p *pipeline) forward() {
	for {
		var f raft.AppendFuture
		select {
		case f = <-p.AppendPipeline.Consumer():
		case <-p.closed:
			return
		}
		failed := !f.Response().Success || f.Response().Term > f.Request().Term
		select {
		case p.responses <- f:
		case <-p.closed:
			return
		}
		if failed {
			_ = p.AppendPipeline.Close() // Close repeats this and returns the error.
			p.activity.wake()
			return
		}
	}
}

// Consumer implements raft.AppendPipeline.
func (p *pipeline) Consumer() <-chan raft.AppendFuture { return p.responses }

// Close implements raft.AppendPipeline.
func (p *pipeline) Close() error {
	p.closing.Do(func() { close(p.closed) })
	p.forwarding.Wait()
	return p.AppendPipeline.Close()
}

// news are what a request without entries can tell.
type news struct{ term, last, commit uint64 }

// repeatEvery is how often a follower is told again what it knows: one that has begun
// anew may have forgotten it. A failed heartbeat usually reveals that sooner.
const repeatEvery = 3 * time.Second

// askAgain is the least time between two requests in a row that are left out.
const askAgain = time.Millisecond

// AppendEntries implements raft.AppendPipeline. Where nothing is sent there is no future:
// the library reads answers from the Consumer alone.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	now := news{args.Term, args.PrevLogEntry + uint64(len(args.Entries)), args.LeaderCommitIndex}
	// The library makes its next request after this returns, so no entry goes unnoticed.
	defer func() { p.woken = p.activity.next() }()
	if left := repeatEvery - time.Since(p.at); len(args.Entries) == 0 && now == p.told && left > 0 {
		if now.commit == now.last {
			p.rest(left)
		}
		p.skip()
		return nil, nil
	}
	p.told, p.at, p.skipped = now, time.Now(), time.Time{}
	return p.AppendPipeline.AppendEntries(args, response)
}

// skip spaces out the requests that are left out. During a transfer of the leadership the
// library asks without a pause until the follower has answered, which would take a whole core.
func (p *pipeline) skip() {
	if left := time.Until(p.skipped.Add(askAgain)); left > 0 {
		select {
		case <-time.After(left):
		case <-p.closed:
		}
	}
	p.skipped = time.Now()
}

// rest holds the library back until the log is used again, at most for the given time. It
// would wake the process 27 times a second for each follower, to send nothing.
func (p *pipeline) rest(most time.Duration) {
	if p.woken == nil {
		return
	}
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-p.woken:
		p.at = time.Time{} // The next request is sent, whatever it says.
	case <-t.C:
	}
}

// activity counts the requests to the log that are in progress. Once a leader's log is
// committed, only they add to it. The zero value has none.
type activity struct {
	mu       sync.Mutex
	requests int
	begun    chan struct{}
}

func (a *activity) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests++
	if a.begun != nil {
		close(a.begun)
		a.begun = nil
	}
}

func (a *activity) end() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests--
}

// wake ends the rest of all pipelines.
func (a *activity) wake() {
	a.begin()
	a.end()
}

// next returns a channel that the next request closes; nil while one is in progress.
func (a *activity) next() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.requests == 0 && a.begun == nil {
		a.begun = make(chan struct{})
	}
	return a.begun
}
