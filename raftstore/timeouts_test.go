package raftstore_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/rafttest"
)

// Overloaded hosts respond late. The leader must remain stable, or nothing is
// committed.
func TestServersThatAnswerLateKeepALeader(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		commit(t, c, "one")
		for _, late := range []time.Duration{300 * time.Millisecond, time.Second} {
			c.Slow(late)
			c.Crash(0) // existing connections are still fast
			c.Restart(0)
			c.Crash(1)
			c.Restart(1)
			time.Sleep(2 * time.Minute)
			leader := c.Store(c.Leader(time.Minute))
			before := leader.Stats().Term
			time.Sleep(10 * time.Minute)
			if now := leader.Stats(); !now.IsLeader || now.Term != before {
				t.Errorf("calls take %s: it led in term %d, and now: %+v", late, before, now)
			}
			commit(t, c, late.String())
		}
	})
}

func TestLeaderWithoutQuorumStepsDownWithinItsLease(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		// Repeated elections must not stretch the lease.
		for range 10 {
			commit(t, c, "next")
			old := c.Leader(time.Minute)
			c.Isolate(old)
			time.Sleep(raftstore.LAN().Lease + 50*time.Millisecond)
			if c.Store(old).Stats().IsLeader {
				t.Fatal("an isolated server still leads")
			}
			c.Leader(time.Minute)
			c.Heal()
		}
	})
}

func TestFollowerThatReturnsAfterAPartitionFollowsTheLeader(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		commit(t, c, "one")
		c.Isolate(0)
		c.Isolate(1)
		time.Sleep(7 * time.Second)
		c.Heal()
		time.Sleep(100 * time.Second)
		leader := c.Leader(time.Minute)
		follower := (leader + 1) % 3
		c.Crash(follower)
		time.Sleep(time.Minute)
		c.Restart(follower)
		time.Sleep(15 * time.Second)
		for range 100 {
			if got, want := c.Store(follower).Stats().Leader, c.Store(leader).ID(); got != want {
				t.Fatalf("%s follows %q, want %s", c.Store(follower).ID(), got, want)
			}
			time.Sleep(30 * time.Millisecond)
		}
	})
}

func TestOnlyVoterLeadsImmediately(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := raft.NewInmemStore()
		stores := &raftstore.Stores{Log: log, Stable: log, Snapshots: raft.NewInmemSnapshotStore()}
		for _, when := range []string{"the bootstrap", "a restart"} {
			start := time.Now()
			s, err := raftstore.Open(t.Context(), raftstore.Config{ID: "alone", Stores: stores, Logger: quiet()}, &journal{})
			if err != nil {
				t.Fatal(err)
			}
			if s.Fresh() {
				err = s.Bootstrap(t.Context())
			}
			if err := errors.Join(err, s.WaitLeading(t.Context()), s.Close(t.Context())); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("after %s, it waited %s for a leader", when, took)
			}
		}
	})
}
