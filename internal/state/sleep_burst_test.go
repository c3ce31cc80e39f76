package state

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

func TestHeldRequestsSizeAWake(t *testing.T) {
	limited := autoscale.Policy{Min: 1, Max: 5, Bands: autoscale.Bands{autoscale.InFlight: autoscale.UpTo(2)}}
	scheduled := limited
	scheduled.Schedule = []autoscale.Scheduled{{Max: 2}}
	asleep := Scale{Desired: 1, Asleep: true}
	for name, tc := range map[string]struct {
		policy     autoscale.Policy
		scale      Scale
		held, want int
	}{
		"one instance is enough":  {limited, asleep, 2, 1},
		"a burst":                 {limited, asleep, 5, 3},
		"max":                     {limited, asleep, 200, 5},
		"the max of a schedule":   {scheduled, asleep, 200, 2},
		"a burst that grows":      {limited, Scale{Desired: 3, Sleep: Sleep{Waking: true}}, 8, 4},
		"a burst that shrinks":    {limited, Scale{Desired: 3, Sleep: Sleep{Waking: true}}, 1, 3},
		"manual scaling":          {limited, Scale{Desired: 1, Hold: new(1), Sleep: Sleep{Waking: true}}, 8, 1},
		"an awake service":        {limited, Scale{Desired: 1}, 8, 1},
		"no threshold to size by": {autoscale.Policy{Min: 1, Max: 5}, asleep, 8, 1},
	} {
		ch := &change{Cluster: New(), now: time.Unix(1e9, 0)}
		ch.Spec.Services = map[string]Service{"web": {Name: "web", Idle: time.Minute, Autoscale: &tc.policy}}
		tc.scale.Service = "web"
		ch.Scales = ch.Scales.Put("web", tc.scale)
		err := WakeService{Service: "web", Why: "a request", Held: tc.held}.apply(ch)
		if got, _ := ch.Scales.Get("web"); err != nil || got.Wanted() != tc.want {
			t.Errorf("%s: %d instances, want %d: %v", name, got.Wanted(), tc.want, err)
		}
	}
}
