package sample

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/state"
)

func TestShortOfCPU(t *testing.T) {
	const ms = time.Millisecond
	for name, tc := range map[string]struct {
		limit   float64
		threads []threadTimes
		want    bool
	}{
		"idle":                     {4, []threadTimes{{}}, false},
		"at its limit":             {0.5, []threadTimes{{50 * ms, 0}, {48 * ms, 0}}, true},
		"below its limit":          {0.5, []threadTimes{{40 * ms, 0}, {30 * ms, 0}}, false},
		"a busy event loop":        {4, []threadTimes{{195 * ms, 0}, {20 * ms, 0}}, true},
		"one busy thread of many":  {4, []threadTimes{{195 * ms, 0}, {120 * ms, 0}, {120 * ms, 0}}, false},
		"waiting for a busy host":  {4, []threadTimes{{20 * ms, 110 * ms}, {20 * ms, 110 * ms}}, true},
		"a short wait on the host": {4, []threadTimes{{20 * ms, 60 * ms}, {20 * ms, 60 * ms}}, false},
	} {
		before, after := activity{threads: map[string]threadTimes{}}, activity{threads: map[string]threadTimes{}}
		after.clock = before.clock.Add(saturationPeriod)
		for n, times := range tc.threads {
			before.threads[fmt.Sprint(n)], after.threads[fmt.Sprint(n)] = threadTimes{}, times
			after.CPU += times.ran
		}
		if got := isShortOfCPU(before, after, tc.limit); got != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestSaturationOfRealContainers(t *testing.T) {
	e := kit.New(t)
	s, err := New(Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	limited := e.Container("burn")
	limited.Resources = state.Resources{CPULimit: .2}
	for name, tc := range map[string]struct {
		spec state.Container
		want Saturation
	}{
		"at its limit":    {limited, Saturation{ShortOfCPU: true}},
		"without a limit": {e.Container("burn"), Saturation{ShortOfCPU: true}},
		"idle":            {e.Container("serve", "80"), Saturation{}},
	} {
		c := e.Run(e.Launch(tc.spec))
		wait.Until(t, name, func(ctx context.Context) error {
			got, err := s.Saturation(ctx, targetOf(c))
			return wait.Expect(err == nil && got == tc.want, "got %+v, %v", got, err)
		})
	}
}
