package raftstore

import (
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

const resendInterval = 3 * time.Second

// sent counts the outgoing requests.
type sent struct {
	raft.AppendPipeline
	n int
}

func (s *sent) AppendEntries(*raft.AppendEntriesRequest, *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	s.n++
	return nil, nil
}

func TestPipelineSkipsRedundantRequests(t *testing.T) {
	out := &sent{}
	p := &pipeline{AppendPipeline: out, resend: resendInterval, activity: &activity{requests: 1}}
	for _, step := range []struct {
		what               string
		term, last, commit uint64
		entries            int
		goes               bool
	}{
		{"the first", 1, 4, 4, 0, true},
		{"the same", 1, 4, 4, 0, false},
		{"an entry", 1, 4, 4, 1, true},
		{"nothing more", 1, 5, 4, 0, false},
		{"its commit", 1, 5, 5, 0, true},
		{"the same commit", 1, 5, 5, 0, false},
		{"another term", 2, 5, 5, 0, true},
	} {
		before := out.n
		args := &raft.AppendEntriesRequest{Term: step.term, PrevLogEntry: step.last, LeaderCommitIndex: step.commit, Entries: make([]*raft.Log, step.entries)}
		if _, err := p.AppendEntries(args, nil); err != nil {
			t.Fatal(err)
		}
		if goes := out.n > before; goes != step.goes {
			t.Errorf("%s: sent %v, want %v", step.what, goes, step.goes)
		}
	}
	p.at = p.at.Add(-resendInterval)
	if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, LeaderCommitIndex: 5}, nil); err != nil || out.n != 5 {
		t.Errorf("after a while, %d were sent: %v", out.n, err)
	}
}

// The library retries in a tight loop while it waits for the target of a
// leadership transfer.
func TestPipelineRateLimitsSkippedRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, began := &pipeline{AppendPipeline: &sent{}, resend: resendInterval, activity: &activity{requests: 1}}, time.Now()
		for range 2 + 10 {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 5, LeaderCommitIndex: 5}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if got := time.Since(began); got != 10*minSkipInterval {
			t.Errorf("it took %s, want %s", got, 10*minSkipInterval)
		}
	})
}

func TestSendsFailInsteadOfBlockingAfterAFollowerRefusedEntries(t *testing.T) {
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	listen := func() *raft.NetworkTransport {
		transport, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Minute, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = transport.Close() })
		return transport
	}
	leader, follower := listen(), listen()
	running.Go(func() {
		for {
			select {
			case rpc := <-follower.Consumer():
				rpc.Respond(&raft.AppendEntriesResponse{Term: 1, Success: false}, nil)
			case <-t.Context().Done():
				return
			}
		}
	})
	contacts := newContacts(leader, time.Second, &activity{})
	defer contacts.inbox.close()
	p, err := contacts.AppendEntriesPipeline("follower", follower.LocalAddr())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()

	failed := make(chan struct{})
	running.Go(func() {
		defer close(failed)
		for index := uint64(1); ; index++ {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: index}, &raft.AppendEntriesResponse{}); err != nil {
				return
			}
		}
	})
	// Like the library, read nothing after the first rejection.
	if (<-p.Consumer()).Response().Success {
		t.Error("the refusal arrived as a success")
	}
	select {
	case <-failed:
	case <-time.After(30 * time.Second):
		t.Error("a send is blocked")
	}
}

func TestAPipelineRestsOnlyWhileTheLogIsUnused(t *testing.T) {
	const soon = 100 * time.Millisecond
	for name, tc := range map[string]struct {
		commit        uint64
		before, after func(*activity)
		rests         time.Duration
	}{
		"nothing happens":                          {commit: 4, rests: resendInterval},
		"an entry is not committed":                {commit: 3},
		"a request is in progress":                 {commit: 4, before: (*activity).begin},
		"a request completed in the meantime":      {commit: 4, after: func(a *activity) { a.begin(); a.end() }},
		"a request completed before the last send": {commit: 4, before: func(a *activity) { a.begin(); a.end() }, rests: resendInterval},
		"a request begins during the rest":         {commit: 4, after: func(a *activity) { time.AfterFunc(soon, a.begin) }, rests: soon},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, began := &pipeline{AppendPipeline: &sent{}, resend: resendInterval, activity: &activity{}}, time.Now()
				for _, use := range []func(*activity){tc.before, tc.after} {
					if use != nil {
						use(p.activity)
					}
					if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 4, LeaderCommitIndex: tc.commit}, nil); err != nil {
						t.Fatal(err)
					}
				}
				if got := time.Since(began); got != tc.rests {
					t.Errorf("it rested for %s, want %s", got, tc.rests)
				}
			})
		})
	}
}

func TestAFailedHeartbeatHasAnIdlePipelineSendAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, unconnected := raft.NewInmemTransport("leader")
		l, out, began := newContacts(unconnected, time.Second, &activity{}), &sent{}, time.Now()
		defer l.inbox.close()
		p := &pipeline{AppendPipeline: out, resend: resendInterval, activity: l.activity}
		const soon = 100 * time.Millisecond
		time.AfterFunc(soon, func() {
			if l.AppendEntries("follower", "follower", &raft.AppendEntriesRequest{Term: 1}, &raft.AppendEntriesResponse{}) == nil {
				t.Error("the heartbeat arrived")
			}
		})
		for out.n < 2 {
			if _, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 1, PrevLogEntry: 4, LeaderCommitIndex: 4}, nil); err != nil {
				t.Fatal(err)
			}
		}
		if got := time.Since(began); got != soon {
			t.Errorf("it sent again after %s, want %s", got, soon)
		}
	})
}
