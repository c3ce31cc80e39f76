package raftstore_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
)

// The longest list of customer domains needs entries of up to 4 MiB, and a snapshot of up to 48 MiB.
func TestLargeEntriesAndSnapshotReachAFollower(t *testing.T) {
	testenv.CI(t)
	const entries = 12
	machines := make([]*registers, 3)
	c := newWired(t, 3, raftstore.WAN(), func(i int) raftstore.Machine {
		machines[i] = &registers{}
		return machines[i]
	})
	c.voting(3)
	first := c.leader(-1)
	leader, absent, large := c.servers[first].store, (first+1)%3, strings.Repeat("x", 4<<20)
	c.crash(absent)
	for n := range entries {
		propose(t, leader, fmt.Sprint(n, "=", large))
	}
	// The large entries leave the Raft log, so the follower needs the snapshot, like a host that joins.
	for n := range 250 {
		propose(t, leader, fmt.Sprint("small=", n))
	}
	if err := leader.Snapshot(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, from := range []string{"the leader", "its own disk"} {
		began := time.Now()
		c.start(absent)
		wait.Until(t, "the follower restores the state from "+from, func(context.Context) error {
			return wait.Expect(machines[absent].read("small") == "249", "it is behind")
		})
		t.Logf("the follower had the state from %s after %s", from, time.Since(began).Round(time.Millisecond))
		for n := range entries {
			if got := machines[absent].read(fmt.Sprint(n)); got != large {
				t.Errorf("invariant: entry %d has %d of %d bytes", n, len(got), len(large))
			}
		}
		c.crash(absent)
	}
}
