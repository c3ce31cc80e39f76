package supervisor

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// startingCluster is connected from a given time.
type startingCluster struct {
	*ledger
	connectedAt time.Time
}

func (c startingCluster) Connected() bool { return !time.Now().Before(c.connectedAt) }

func TestDeployWaitsForStartup(t *testing.T) {
	first := state.SetSpec{Spec: state.Spec{Hash: "1"}}
	for _, tc := range []struct {
		name                  string
		connect, commit, want time.Duration
		cmd                   state.Command
	}{
		{"the first revision", time.Second, time.Minute, time.Minute, first},
		{"a rejected file", 0, time.Second, time.Second, state.ReportSpecError{Host: "a", Problem: "invalid"}},
		{"a leader", 2 * time.Second, time.Second, 2 * time.Second, first},
		{"a partitioned host", time.Hour, time.Second, connectTimeout, first},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				c := startingCluster{&ledger{c: state.New(), changed: make(chan struct{})}, start.Add(tc.connect)}
				time.AfterFunc(tc.commit, func() {
					if err := c.Propose(t.Context(), state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format}, tc.cmd); err != nil {
						t.Error(err)
					}
				})
				if err := awaitStartup(t.Context(), c, "a", false); err != nil || time.Since(start).Truncate(time.Second) != tc.want {
					t.Errorf("waited %s with error %v, want %s", time.Since(start), err, tc.want)
				}
			})
		})
	}
}
