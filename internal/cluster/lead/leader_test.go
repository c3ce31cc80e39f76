package lead

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// TestAPlannerThatDoesNotConvergeIsSlowedDown runs rounds that always have
// something to do.
func TestAPlannerThatDoesNotConvergeIsSlowedDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var b brake
		var at []time.Duration
		begin := time.Now()
		for range 5 * maxRounds {
			if pause, first := b.pause(time.Now()); pause > 0 {
				if first != (len(at) < maxRounds+1) {
					t.Errorf("said again, or not at all, after %d rounds", len(at))
				}
				time.Sleep(pause)
			}
			time.Sleep(time.Millisecond)
			at = append(at, time.Since(begin))
		}
		for n := maxRounds; n < len(at); n++ {
			if at[n]-at[n-maxRounds] < time.Second {
				t.Fatalf("%d rounds within %s", maxRounds+1, at[n]-at[n-maxRounds])
			}
		}
	})
}

// hosts is a fake cluster that consists only of hosts.
type hosts []string

func (all hosts) Now() time.Time { return time.Now() }

func (all hosts) Current() (state.Cluster, <-chan struct{}) {
	c := state.New()
	for _, name := range all {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name})
	}
	return c, nil
}

func TestReportsOfOneMomentShareARound(t *testing.T) {
	for want, all := range map[time.Duration]hosts{0: {"a"}, reportsWithin: {"a", "b", "c"}} {
		synctest.Test(t, func(t *testing.T) {
			l, begin := New(Options{Cluster: all}), time.Now()
			for n := range all {
				time.AfterFunc(time.Duration(n)*time.Millisecond, l.Wake)
			}
			for _, want := range []time.Duration{want, time.Second} {
				if err := l.wait(t.Context(), begin.Add(time.Second), nil, l.reported); err != nil || time.Since(begin) != want {
					t.Errorf("%d hosts: a round after %s, want %s; %v", len(all), time.Since(begin), want, err)
				}
			}
		})
	}
}

// corrected is a fake cluster and telemetry whose time is corrected.
type corrected struct {
	state.Cluster
	// during is the number of corrections made while a view is being built.
	during, resets int
}

func (c *corrected) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }
func (c *corrected) Now() time.Time                            { return c.Time }
func (c *corrected) Reset()                                    { c.resets++ }
func (c *corrected) Recalled(string, exchange.Memory)          {}
func (c *corrected) Measured() exchange.Round                  { return exchange.Round{} }
func (c *corrected) View(now state.Cluster) (plan.View, time.Time) {
	if c.during > 0 {
		c.during--
		c.Corrections++
	}
	return plan.View{Cluster: now}, time.Time{}
}

func TestNoRoundMixesTheTimesBeforeAndAfterACorrection(t *testing.T) {
	for _, tc := range []struct{ before, during, resets int }{{0, 0, 0}, {1, 0, 1}, {0, 1, 1}, {1, 2, 3}} {
		c := &corrected{Cluster: state.New(), during: tc.during}
		l := New(Options{Cluster: c, Telemetry: c})
		c.Corrections = tc.before
		if v, _ := l.roundInput(c.Cluster); v.Cluster.Corrections != tc.before+tc.during || c.resets != tc.resets {
			t.Errorf("%+v: forgotten %d times, the view is of correction %d", tc, c.resets, v.Cluster.Corrections)
		}
	}
}
