package raftstore

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// pipeline sends entries to a follower and skips redundant requests. The
// library resends the commit index every Timing.Commit so that followers learn
// of commits promptly, but usually nothing has changed. These requests are not
// heartbeats, which use a separate path.
type pipeline struct {
	raft.AppendPipeline
	// told is the state that has been sent to the follower, and at is when it
	// was last sent.
	told news
	at   time.Time
	// resend is the interval at which unchanged state is resent.
	resend time.Duration
	// heard is called for each successful response.
	heard func()
	// skipped is when a request was last skipped. It is reset when one is sent.
	skipped time.Time
	// woken is closed by any request to the Raft log since the previous
	// AppendEntries.
	activity *activity
	woken    <-chan struct{}

	responses  chan raft.AppendFuture
	closed     chan struct{}
	closing    sync.Once
	forwarding sync.WaitGroup
}

// newPipeline wraps a pipeline of the library. The caller must Close it.
func newPipeline(inner raft.AppendPipeline, a *activity, resend time.Duration, heard func()) *pipeline {
	p := &pipeline{
		AppendPipeline: inner, activity: a, resend: resend, heard: heard,
		responses: make(chan raft.AppendFuture), closed: make(chan struct{}),
	}
	p.forwarding.Go(p.forward)
	return p
}

// forward forwards responses and closes the connection after the first failure.
// The library then stops reading responses but may still send, which would
// block forever: the follower would get heartbeats but no entries, and the
// leader could not shut down (hashicorp/raft#612).
func (p *pipeline) forward() {
	for {
		var f raft.AppendFuture
		select {
		case f = <-p.AppendPipeline.Consumer():
		case <-p.closed:
			return
		}
		failed := !f.Response().Success || f.Response().Term > f.Request().Term
		if !failed {
			p.heard()
		}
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

// news is the information in a request without entries.
type news struct{ term, last, commit uint64 }

// resendAfterCommits is the interval at which unchanged state is resent, as a multiple of
// Timing.Commit. With LAN, a follower then hears from the leader every 100 to 125 ms, although
// heartbeats are up to 400 ms apart. Followers before version 0.14 start an election after 250 ms
// of silence, and Store.InContact needs frequent messages too.
const resendAfterCommits = 3

// minSkipInterval is the minimum time between two consecutive skipped requests.
const minSkipInterval = time.Millisecond

// AppendEntries implements raft.AppendPipeline. It returns a nil future for a
// skipped request, which is safe because the library reads responses only from
// Consumer.
func (p *pipeline) AppendEntries(args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	now := news{args.Term, args.PrevLogEntry + uint64(len(args.Entries)), args.LeaderCommitIndex}
	// The library builds its next request after this returns, so no entry is
	// missed.
	defer func() { p.woken = p.activity.next() }()
	if left := p.resend - time.Since(p.at); len(args.Entries) == 0 && now == p.told && left > 0 {
		if now.commit == now.last {
			p.rest(left)
		}
		p.skip()
		return nil, nil
	}
	p.told = now
	p.at = time.Now()
	p.skipped = time.Time{}
	return p.AppendPipeline.AppendEntries(args, response)
}

// skip rate-limits skipped requests. During a leadership transfer, the library
// retries in a tight loop until the follower responds, which would use an
// entire core.
func (p *pipeline) skip() {
	if left := time.Until(p.skipped.Add(minSkipInterval)); left > 0 {
		select {
		case <-time.After(left):
		case <-p.closed:
		}
	}
	p.skipped = time.Now()
}

// rest blocks the library until the Raft log is used again, for at most the
// given time. Otherwise it would wake the process 27 times a second per
// follower with nothing to send.
func (p *pipeline) rest(most time.Duration) {
	if p.woken == nil {
		return
	}
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-p.woken:
		p.at = time.Time{} // Force the next request to be sent.
	case <-t.C:
	}
}

// activity counts the Raft log requests in progress. Once a leader's log is
// committed, only such requests append to it. The zero value is ready to use.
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

// wake wakes all resting pipelines.
func (a *activity) wake() {
	a.begin()
	a.end()
}

// next returns a channel that the next request closes, or nil while a request
// is in progress.
func (a *activity) next() <-chan struct{} {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.requests == 0 && a.begun == nil {
		a.begun = make(chan struct{})
	}
	return a.begun
}
