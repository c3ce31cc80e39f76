package idle_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/idle"
	"github.com/supervisord/supervisord/internal/state"
)

// cluster reports a change for each value sent on the channel.
type cluster chan struct{}

func (c cluster) Current() (state.Cluster, <-chan struct{}) { return state.Cluster{}, c }

// TestADaemonIsIdleWhileNothingHappens runs for a minute, with activity after
// 20s.
func TestADaemonIsIdleWhileNothingHappens(t *testing.T) {
	const from = 20 * time.Second
	once, lasting := []string{"15s true", "20s false", "35s true", "1m0s false"}, []string{"15s true", "20s false"}
	for name, tc := range map[string]struct {
		changes bool
		then    func(*exchange.Machine)
		want    []string
	}{
		"nothing":                  {want: []string{"15s true", "1m0s false"}},
		"the state changes":        {changes: true, want: once},
		"the daemon works briefly": {then: func(m *exchange.Machine) { m.ProcessCPU += 0.5 }, want: once},
		"the host is busy":         {then: func(m *exchange.Machine) { m.CPU = 0.6 }, want: lasting},
		"the measurement is stale": {then: func(m *exchange.Machine) { m.At = m.At.Add(-time.Minute) }, want: lasting},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				c, began := make(cluster), time.Now()
				if tc.changes {
					time.AfterFunc(from, func() { c <- struct{}{} })
				}
				var got []string
				err := idle.Watcher{
					Cluster: c,
					Machine: func() exchange.Machine {
						m := exchange.Machine{At: time.Now(), CPU: 0.2, ProcessCPU: 0.02 * time.Since(began).Seconds()}
						if tc.then != nil && time.Since(began) >= from {
							tc.then(&m)
						}
						return m
					},
					Set: func(idle bool) { got = append(got, fmt.Sprint(time.Since(began), idle)) },
				}.Run(ctx)
				if !errors.Is(err, context.DeadlineExceeded) || !slices.Equal(got, tc.want) {
					t.Errorf("got %q and %v, want %q", got, err, tc.want)
				}
			})
		})
	}
}
