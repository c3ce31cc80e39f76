package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
)

// An instance has served 20 requests per second for two minutes, and then they queue for 30 seconds.
func TestScaleOutOnAHostThatOtherProcessesFill(t *testing.T) {
	for _, tc := range []struct {
		name                 string
		host, arrive, served float64
		starved              string
		grows                bool
	}{
		{"they starve the instance", 1, 20, 12, "web", false},
		{"they leave it all that it needs, and a dependency is slow", 1, 20, 12, "", true},
		{"they starve only an unrelated service", 1, 20, 12, "worker", true},
		{"the instance is as quick as ever", 1, 60, 25, "web", true},
		{"the host has CPU left", 0.7, 20, 12, "web", true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := web("v1", 1)
			s.Autoscale = &autoscale.Policy{Min: 1, Max: 16}
			w := newWorld(t, s)
			w.round()
			w.ready()
			var frames []autoscale.Frame
			for second := -120; second < 30; second++ {
				w.now = w.now.Add(time.Second)
				f := autoscale.Frame{At: w.now, Counted: 1, Served: 20, ServedEach: 20}
				f.Use = autoscale.Use{autoscale.CPU: 0.05, autoscale.Requests: 20, autoscale.InFlight: 3}
				if second > 0 {
					f.Queued, f.Served, f.ServedEach = float64(second)*(tc.arrive-tc.served), tc.served, tc.served
					f.Use[autoscale.Requests], f.Use[autoscale.InFlight] = tc.arrive, 4+f.Queued
				}
				frames = append(frames, f)
			}
			d := plan.Round(plan.View{
				Now: w.now, Cluster: w.Cluster, Frames: func(string) []autoscale.Frame { return frames },
				Hosts: map[string]plan.HostUse{"a": {CPU: tc.host, Instances: 0.1, Starved: []string{tc.starved}}},
			}).Decisions["web"]
			if d.Changes() != tc.grows || (!tc.grows && d.Reason != autoscale.ReasonHostFull) {
				t.Error(d.Sentence("web"))
			}
		})
	}
}

func TestWaitingForTheOwnLimitIsNoStarvation(t *testing.T) {
	for want, s := range map[bool]autoscale.Sample{true: {CPUWait: 0.6}, false: {CPUWait: 0.6, Throttled: 0.7}} {
		if plan.IsStarved(s) != want {
			t.Errorf("%+v: want %t", s, want)
		}
	}
}
