package plan_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestTheClustersTimeFollowsMostClocks(t *testing.T) {
	const hour, year = time.Hour, 365 * 24 * time.Hour
	long := 10 * time.Minute
	for _, tc := range []struct {
		name   string
		clocks []time.Duration
		lasts  time.Duration
		want   time.Duration
	}{
		{"all are right", []time.Duration{0, 0, 0}, long, 0},
		{"one is wrong", []time.Duration{year, 0, 0}, long, 0},
		{"two of three are wrong", []time.Duration{hour, hour + time.Second, 0}, long, hour},
		{"each is wrong in its own way", []time.Duration{hour, -hour, 0}, long, 0},
		{"all are behind", []time.Duration{-hour, -year, -hour}, long, -hour},
		{"it has just begun", []time.Duration{hour, hour, hour}, time.Minute, 0},
		{"a moment is nothing", []time.Duration{3 * time.Second, 3 * time.Second, 3 * time.Second}, long, 0},
		{"two of two", []time.Duration{hour, 2 * hour}, long, hour},
		{"one of two", []time.Duration{hour, 0}, long, 0},
		{"two that are not at one", []time.Duration{hour, -hour}, long, 0},
		{"the only one", []time.Duration{-year}, long, -year},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := newWorld(t)
			clocks := map[string]plan.Clock{}
			for n, ahead := range tc.clocks {
				name := string(rune('a' + n))
				w.must(state.RegisterHost{Name: name, Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Format: state.Format})
				clocks[name] = plan.Clock{Ahead: ahead, Since: w.now.Add(-tc.lasts)}
			}
			r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, Clocks: clocks})
			got := time.Duration(0)
			if len(r.Steps) == 1 {
				declared(t, r.Steps[0])
				cmd, ok := r.Steps[0].Command.(state.CorrectTime)
				if !ok {
					t.Fatal(fmt.Sprint(r.Steps))
				}
				got = cmd.By
			}
			if got != tc.want {
				t.Errorf("corrected by %s, want %s", got, tc.want)
			}
		})
	}
}
