package replica

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// minutes lists the clock skews used in these tests.
var minutes = []time.Duration{-10 * time.Minute, 0, 10 * time.Minute}

// TestClusterTimeIgnoresLeaderClockSkew transfers leadership
// to this host from a leader with a skewed clock.
func TestClusterTimeIgnoresLeaderClockSkew(t *testing.T) {
	for _, off := range minutes {
		t.Run(off.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := New()
				stamp := func(at time.Time) {
					t.Helper()
					data, err := state.Encode(state.Proposal{At: at, Commands: []state.Command{state.CreateCluster{ID: fmt.Sprint(at.UnixNano())}}})
					if err != nil {
						t.Fatal(err)
					}
					c, _ := r.Current()
					r.Apply(raftstore.Entry{Index: c.Index + 1, Data: data})
				}
				stamp(time.Now().Add(off))
				for last := r.Now(); ; {
					time.Sleep(time.Second)
					now := r.Now()
					if passed := now.Sub(last); passed != time.Second {
						t.Fatalf("%s passed in a second", passed)
					}
					last = now
					stamp(now)
					if c, _ := r.Current(); c.Index > 5 {
						break
					}
				}
				if got := time.Until(r.Now()); got != max(0, off) {
					t.Errorf("the cluster's time is %s ahead of this host's clock, want %s", got, max(0, off))
				}
			})
		})
	}
}

// TestClusterTimeIgnoresClockJump makes this host's clock jump after
// the cluster time is known.
func TestClusterTimeIgnoresClockJump(t *testing.T) {
	const hour, year = time.Hour, 365 * 24 * time.Hour
	for _, tc := range []struct {
		name string
		// off is the initial skew, and jump is the size of the jump.
		off, jump time.Duration
		// ahead is the maximum by which cluster time may lead the true time.
		ahead time.Duration
	}{
		{"an hour ahead", 0, hour, 0}, {"an hour back", 0, -hour, 0}, {"a year ahead", 0, year, 0},
		{"it was wrong before", hour, -hour, 0},
		{"so little that it counts", 0, 2 * time.Second, 2 * time.Second},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				off := tc.off
				r := WithClock(func() time.Time { return time.Now().Add(off) })
				apply := func(cmd state.Command) {
					data, err := state.Encode(state.Proposal{At: time.Now(), Commands: []state.Command{cmd}})
					if err != nil {
						t.Fatal(err)
					}
					c, _ := r.Current()
					r.Apply(raftstore.Entry{Index: c.Index + 1, Data: data})
				}
				apply(state.CreateCluster{ID: "c"})
				r.clock.settle()
				for range 3 {
					time.Sleep(time.Minute)
					if got := time.Until(r.Now()); got != 0 {
						t.Errorf("it is %s ahead before the jump", got)
					}
				}
				off += tc.jump
				time.Sleep(time.Minute)
				if got := time.Until(r.Now()); got != tc.ahead {
					t.Errorf("it is %s ahead, want %s", got, tc.ahead)
				}
				if got := r.ClockAhead(); got != off-tc.ahead {
					t.Errorf("the clock counts as %s ahead, want %s", got, off-tc.ahead)
				}
				apply(state.CorrectTime{By: -hour})
				time.Sleep(time.Minute)
				if got := time.Until(r.Now()); got != -hour && (got != tc.ahead-hour || tc.ahead == 0) {
					t.Errorf("it was set back by an hour, and is %s ahead", got)
				}
			})
		})
	}
}
