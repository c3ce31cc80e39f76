package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/rafttest"
)

// journals holds the current machine of each server.
type journals map[int]*journal

// bubble runs f with a cluster in virtual time.
func bubble(t *testing.T, n int, f func(t *testing.T, c *rafttest.Cluster, j journals)) {
	t.Helper()
	j := journals{}
	bubbleOf(t, n, func(i int) raftstore.Machine {
		j[i] = &journal{}
		return j[i]
	}, func(t *testing.T, c *rafttest.Cluster) { f(t, c, j) })
}

// bubbleOf is like bubble but accepts any kind of machine.
func bubbleOf(t *testing.T, n int, machine func(i int) raftstore.Machine, f func(t *testing.T, c *rafttest.Cluster)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := rafttest.New(t, n, machine)
		defer c.Close()
		f(t, c)
	})
}

// commit proposes until a leader acknowledges. It returns the number of earlier
// attempts that may also have been committed.
func commit(t *testing.T, c *rafttest.Cluster, data string) (unknown int) {
	t.Helper()
	wait.Until(t, "commit "+data, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		_, _, err := c.Store(c.Leader(time.Minute)).Propose(ctx, []byte(data))
		switch {
		case errors.Is(err, raftstore.ErrLeadershipLost), errors.Is(err, context.DeadlineExceeded):
			unknown++
		case err != nil && !errors.Is(err, raftstore.ErrNotLeader):
			return wait.Stop(err)
		}
		return err
	}, wait.Within(time.Minute), wait.Every(50*time.Millisecond))
	return unknown
}

// converge waits until all running machines have the same content, and returns
// it.
func converge(t *testing.T, c *rafttest.Cluster, j journals) string {
	t.Helper()
	last := ""
	wait.Until(t, "the servers hold the same log", func(context.Context) error {
		texts := map[string]bool{}
		for i := range c.Len() {
			if c.Store(i) != nil {
				last = j[i].text()
				texts[last] = true
			}
		}
		return wait.Expect(len(texts) == 1, "they hold %v", texts)
	}, wait.Within(time.Minute), wait.Every(50*time.Millisecond))
	return last
}

func TestALeaderThatDiesIsReplacedAndNothingAcknowledgedIsLost(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, j journals) {
		for n := range 5 {
			commit(t, c, fmt.Sprint("before ", n))
			old := c.Leader(time.Minute)
			died := time.Now()
			c.Crash(old)
			if next := c.Leader(15 * time.Second); next == old {
				t.Fatal("a dead server leads")
			}
			t.Logf("a new leader after %s", time.Since(died))
			commit(t, c, fmt.Sprint("after ", n))
			c.Restart(old)
		}
		want := 10
		if got := strings.Count(converge(t, c, j), "\n") + 1; got < want {
			t.Errorf("%d entries, want %d at least", got, want)
		}
	})
}

func TestHandOverPrefersNamedServers(t *testing.T) {
	bubble(t, 5, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		commit(t, c, "one")
		for range 5 {
			old := c.Leader(time.Minute)
			to := (old + 2) % c.Len()
			if err := c.Store(old).HandOver(t.Context(), "nobody", c.Store(to).ID()); err != nil {
				t.Fatal(err)
			}
			if now := c.Leader(time.Minute); now != to {
				t.Errorf("%d leads, want %d", now, to)
			}
		}
		leader := c.Store(c.Leader(time.Minute))
		if err := leader.HandOver(t.Context(), "nobody"); !errors.Is(err, raftstore.ErrAlone) {
			t.Errorf("handed over to a stranger: %v", err)
		}
	})
}

func TestHandOverToDeadVoterAgainDoesNotBlockLog(t *testing.T) {
	for name, alternative := range map[string]bool{"another is named": true, "no other is named": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
				old := c.Leader(time.Minute)
				dead, live := min((old+1)%3, (old+2)%3), max((old+1)%3, (old+2)%3)
				among := []string{c.Store(dead).ID()}
				if alternative {
					among = append(among, c.Store(live).ID())
				}
				c.Crash(dead)
				commit(t, c, "it lags")
				time.Sleep(time.Minute) // Let its replication back off.
				if err := c.Store(old).HandOver(t.Context(), among...); err == nil {
					t.Fatal("handed over to a dead voter")
				}
				synctest.Wait()
				if err := c.Store(old).HandOver(t.Context(), among...); err != nil {
					t.Errorf("second attempt: %v", err)
				}
				if _, _, err := c.Store(c.Leader(time.Minute)).Propose(t.Context(), []byte("next")); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

func TestHandOverAvoidsDeadVoter(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		old := c.Leader(time.Minute)
		dead := (old + 1) % 3
		c.Crash(dead)
		// The dead voter has the entire log, so the library could choose it.
		time.Sleep(time.Minute)
		for range 3 {
			if err := c.Store(old).HandOver(t.Context()); err != nil || c.Leader(time.Minute) == old {
				t.Fatalf("leadership was not transferred to the live voter: %v", err)
			}
			old = c.Leader(time.Minute)
			commit(t, c, "next")
			time.Sleep(time.Minute)
		}
	})
}

func TestMinorityWithoutQuorumCannotCommit(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, j journals) {
		commit(t, c, "all")
		old := c.Leader(time.Minute)
		c.Isolate(old)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		_, _, err := c.Store(old).Propose(ctx, []byte("from the minority"))
		if !errors.Is(err, raftstore.ErrLeadershipLost) && !errors.Is(err, raftstore.ErrNotLeader) {
			t.Fatalf("got %v, want that leadership is lost", err)
		}
		if err := c.Store(old).Barrier(ctx); err == nil {
			t.Error("a read of the minority passed for the cluster's")
		}
		commit(t, c, "from the majority")
		c.Heal()
		if got := converge(t, c, j); strings.Contains(got, "minority") {
			t.Errorf("the entry that was refused is there:\n%s", got)
		}
	})
}

func TestDutiesEndWithLeadershipAndNeverOverlapForLong(t *testing.T) {
	bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, _ journals) {
		ctx, cancel := context.WithCancel(t.Context())
		type span struct {
			server     int
			begin, end time.Time
			cause      error
		}
		spans := make(chan span, 100)
		done := make(chan error, 3)
		for i := range 3 {
			store := c.Store(i)
			go func() {
				done <- store.WhileLeader(ctx, func(ctx context.Context) error {
					begin := time.Now()
					<-ctx.Done()
					spans <- span{i, begin, time.Now(), context.Cause(ctx)}
					return ctx.Err()
				})
			}()
		}
		for range 5 {
			leads := c.Leader(time.Minute)
			time.Sleep(2 * time.Second)
			c.Isolate(leads)
			time.Sleep(2 * time.Second)
			c.Heal()
			time.Sleep(2 * time.Second)
		}
		cancel()
		for range 3 {
			if err := <-done; !errors.Is(err, context.Canceled) {
				t.Errorf("got %v, want the context's error", err)
			}
		}
		close(spans)
		var all []span
		for s := range spans {
			all = append(all, s)
		}
		if len(all) < 5 {
			t.Fatalf("%d terms of duty, five leaders were cut off", len(all))
		}
		lost := 0
		for n, s := range all {
			if errors.Is(s.cause, raftstore.ErrLeadershipLost) {
				lost++
			}
			for _, o := range all[n+1:] {
				// A partitioned leader takes up to its lease plus one poll
				// interval to notice.
				overlap := min(s.end.UnixNano(), o.end.UnixNano()) - max(s.begin.UnixNano(), o.begin.UnixNano())
				if s.server != o.server && time.Duration(overlap) > 300*time.Millisecond {
					t.Errorf("servers %d and %d were both on duty for %s", s.server, o.server, time.Duration(overlap))
				}
			}
		}
		if lost < 4 {
			t.Errorf("%d of %d duties ended by the loss of leadership", lost, len(all))
		}
	})
}

// Partition, crash and heal servers at random. To reproduce a failure, rerun
// the subtest for its seed.
func TestRandomFaultsLoseNoAcknowledgedEntries(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			bubble(t, 3, func(t *testing.T, c *rafttest.Cluster, j journals) {
				dice := rand.New(rand.NewPCG(seed, 1))
				var acked []string
				unknown := 0
				for n := range 30 {
					switch dice.IntN(5) {
					case 0:
						c.Heal() // isolating two would break the quorum
						c.Isolate(dice.IntN(3))
					case 1:
						c.Heal()
					case 2:
						i := dice.IntN(3)
						c.Crash(i)
						c.Restart(i)
					case 3:
						if s := c.Store(dice.IntN(3)); s != nil && dice.IntN(3) == 0 {
							if err := s.Snapshot(t.Context()); err != nil {
								t.Fatal(err)
							}
						}
					}
					data := fmt.Sprint("entry ", n)
					unknown += commit(t, c, data)
					acked = append(acked, data)
				}
				c.Heal()
				got := strings.Split(converge(t, c, j), "\n")
				at := 0
				for _, line := range got {
					if at < len(acked) && line == acked[at] {
						at++
					}
				}
				if at < len(acked) {
					t.Errorf("invariant: %q was acknowledged and is not there in order", acked[at])
				}
				if len(got) > len(acked)+unknown {
					t.Errorf("invariant: %d entries of %d acknowledged and %d unknown", len(got), len(acked), unknown)
				}
			})
		})
	}
}
