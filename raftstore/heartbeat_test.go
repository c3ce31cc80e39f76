package raftstore_test

import (
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/raftstore/rafttest"
)

// longestSilence returns the longest time for which a follower did not hear from the leader while f ran.
func longestSilence(c *rafttest.Cluster, f func()) (silence time.Duration) {
	var watcher sync.WaitGroup
	defer watcher.Wait()
	done := make(chan struct{})
	defer close(done)
	watcher.Go(func() {
		for {
			for n := range c.Len() {
				silence = max(silence, c.Store(n).Stats().LastContact)
			}
			select {
			case <-done:
				return
			case <-time.After(5 * time.Millisecond):
			}
		}
	})
	f()
	return
}

// tolerableSilence is half of the time after which a follower before version 0.14 starts an election.
const tolerableSilence = 125 * time.Millisecond

func TestLeaderIsHeardOftenEnoughForEarlierVersions(t *testing.T) {
	for _, servers := range []int{3, 7} {
		bubble(t, servers, func(t *testing.T, c *rafttest.Cluster, _ journals) {
			commit(t, c, "one")
			silence := longestSilence(c, func() {
				for n := range 30 {
					time.Sleep(time.Duration(n) * 37 * time.Millisecond)
					commit(t, c, "more")
				}
				time.Sleep(10 * time.Second)
			})
			if silence == 0 || silence > tolerableSilence {
				t.Errorf("%d servers: a follower heard nothing for %s", servers, silence)
			}
		})
	}
}

func TestAnIdleLeaderKeepsLeadingWhileItsDiskStalls(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		commit(t, c, "one")
		leader := c.Leader(time.Minute)
		term := c.Store(leader).Stats().Term
		c.SlowDisk(leader, 3*time.Second)
		for range 5 {
			time.Sleep(5 * time.Second)
			if silence := longestSilence(c, func() { commit(t, c, "slow") }); silence > tolerableSilence {
				t.Fatalf("a follower heard nothing for %s", silence)
			}
		}
		if now := c.Store(leader).Stats(); !now.IsLeader || now.Term != term {
			t.Errorf("it led in term %d, and now: %+v", term, now)
		}
	})
}

func TestServersAreInContactWhileHeartbeatsArrive(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		commit(t, c, "one")
		leader := c.Leader(time.Minute)
		a, b := (leader+1)%3, (leader+2)%3
		want := func(from, to int, is bool) {
			t.Helper()
			if got := c.Store(from).InContact(c.Store(to).ID()); got != is {
				t.Fatalf("%d leads; %d is in contact with %d: %v", leader, from, to, got)
			}
		}
		for range 500 {
			time.Sleep(13 * time.Millisecond)
			want(leader, a, true)
			want(a, leader, true)
			want(a, b, false)
		}
		c.Isolate(a)
		time.Sleep(160 * time.Millisecond)
		want(leader, a, false)
		want(a, leader, false)
		want(leader, b, true)
	})
}
