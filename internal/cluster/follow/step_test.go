package follow

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// partitioned is a host that has no leader from second 20 until second 40.
type partitioned struct {
	Cluster
	start time.Time
}

func (p partitioned) Connected() bool {
	age := time.Since(p.start)
	return age < 20*time.Second || age >= 40*time.Second
}

func TestStepRunsWhenItIsDueAndTheStateIsCurrent(t *testing.T) {
	for name, test := range map[string]struct {
		next func() Next
		want string
	}{
		"on changes": {func() Next { return Next{} }, "[0s 3s 4s 40s]"},
		"debounced":  {func() Next { return Next{Debounce: 2 * time.Second} }, "[0s 5s 40s]"},
		"within":     {func() Next { return Within(11 * time.Second) }, "[0s 3s 4s 15s 40s 51s]"},
		"after":      {func() Next { return After(11 * time.Second) }, "[0s 11s 40s 51s]"},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := replicatest.New(t)
			for _, at := range []time.Duration{3 * time.Second, 4 * time.Second, 30 * time.Second} {
				time.AfterFunc(at, func() { cluster.Must(t) })
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			start := time.Now()
			var steps []time.Duration
			err := WatchCurrent(ctx, partitioned{cluster, start}, func(context.Context, state.Cluster) Next {
				steps = append(steps, time.Since(start))
				return test.next()
			})
			if fmt.Sprint(steps) != test.want || !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("%s: got steps at %v and error %v, want steps at %s", name, steps, err, test.want)
			}
		})
	}
}

func TestCurrentLoopWithoutStepIsRejected(t *testing.T) {
	loop := Loop{Name: "unguarded", Needs: Current, Run: func(context.Context) error { return nil }}
	if err := (Host{}).Run(t.Context(), []Loop{loop}); err == nil {
		t.Error("the loop was accepted")
	}
}
