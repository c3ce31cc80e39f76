package plan_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestPlacementChoosesHost(t *testing.T) {
	room := func(name string, cpus float64, memory int64, of int) *plan.Room {
		return &plan.Room{Host: state.Host{Name: name}, CPUs: cpus, Memory: memory << 20, Instances: map[string]int{"web": of}}
	}
	labelled := func(r *plan.Room, zone string) *plan.Room {
		r.Host.Labels = map[string]string{"zone": zone}
		return r
	}
	lost := func(r *plan.Room) *plan.Room { r.Host.Lost = time.Unix(1, 0); return r }
	draining := func(r *plan.Room) *plan.Room { r.Host.Draining = true; return r }
	full := func(r *plan.Room) *plan.Room { r.Full = true; return r }
	east := state.Placement{Constraints: []state.Constraint{{Label: "zone", Value: "east"}}}
	for _, tc := range []struct {
		name        string
		rooms       []*plan.Room
		placement   state.Placement
		home, avoid string
		want, why   string
	}{
		{name: "no host", why: "no host has joined"},
		{name: "none has the memory", rooms: []*plan.Room{room("a", 4, 99, 0), room("b", 4, 0, 0)},
			why: "no suitable host: a has 99 MiB of free memory but needs 100 MiB, b has 0 MiB of free memory but needs 100 MiB"},
		{name: "fewest of the service", rooms: []*plan.Room{room("a", 8, 900, 1), room("b", 1, 100, 0)}, want: "b"},
		{name: "most free CPU", rooms: []*plan.Room{room("a", 1, 900, 1), room("b", 2, 100, 1)}, want: "b"},
		{name: "most free memory", rooms: []*plan.Room{room("a", 1, 100, 1), room("b", 1, 900, 1)}, want: "b"},
		{name: "where the CPU is not full", rooms: []*plan.Room{full(room("a", 9, 900, 0)), room("b", 1, 100, 5)}, want: "b"},
		{name: "on a full host rather than nowhere", rooms: []*plan.Room{full(room("a", 9, 900, 0))}, want: "a"},
		{name: "by name", rooms: []*plan.Room{room("b", 1, 100, 1), room("a", 1, 100, 1)}, want: "a"},
		{name: "CPU may be overcommitted", rooms: []*plan.Room{room("a", -3, 100, 9)}, want: "a"},
		{name: "never on a lost host", rooms: []*plan.Room{lost(room("a", 9, 900, 0)), room("b", 1, 100, 5)}, want: "b"},
		{name: "never on a draining host", rooms: []*plan.Room{draining(room("a", 9, 900, 0))}, why: "no suitable host: a is being drained"},
		{name: "back to its data even while the host is drained", home: "a", rooms: []*plan.Room{draining(room("a", 9, 900, 0)), room("b", 9, 900, 0)}, want: "a"},
		{name: "never away from its data", home: "a", rooms: []*plan.Room{lost(room("a", 9, 900, 0)), room("b", 9, 900, 0)},
			why: "no suitable host: a is lost, b does not hold its data"},
		{name: "where the constraint holds", placement: east, rooms: []*plan.Room{room("a", 9, 900, 0), labelled(room("b", 1, 100, 5), "east")}, want: "b"},
		{name: "nowhere without the label", placement: east, rooms: []*plan.Room{room("a", 9, 900, 0), labelled(room("b", 1, 100, 5), "west")},
			why: "no suitable host: a does not meet node.labels.zone == east, b does not meet node.labels.zone == east"},
		{name: "not on the named host", placement: state.Placement{Constraints: []state.Constraint{{Not: true, Value: "a"}}},
			rooms: []*plan.Room{room("a", 9, 900, 0), room("b", 1, 100, 5)}, want: "b"},
		{name: "at most so many a host", placement: state.Placement{MaxPerHost: 2}, rooms: []*plan.Room{room("a", 9, 900, 2)},
			why: "no suitable host: a already runs 2 (max_replicas_per_node is 2)"},
		{name: "over the zones first", placement: state.Placement{Spread: []string{"zone"}},
			rooms: []*plan.Room{labelled(room("a", 9, 900, 1), "east"), labelled(room("b", 9, 900, 0), "east"), labelled(room("c", 1, 100, 0), "west")}, want: "c"},
		{name: "rather not where it has just failed", avoid: "a", rooms: []*plan.Room{room("a", 9, 900, 0), room("b", 1, 100, 5)}, want: "b"},
		{name: "where it has just failed rather than nowhere", avoid: "a", rooms: []*plan.Room{room("a", 9, 900, 0)}, want: "a"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := state.Service{Name: "web", Placement: tc.placement,
				Container: state.Container{Resources: state.Resources{CPULimit: 1, MemoryLimit: 100 << 20}}}
			rooms := plan.Rooms{}
			for _, r := range tc.rooms {
				rooms[r.Host.Name] = r
			}
			got, why := rooms.Choose(s, tc.home, tc.avoid)
			if tc.want != "" {
				tc.why = why
			}
			if diff := cmp.Diff([]string{tc.want, tc.why}, []string{got, why}); diff != "" || why == "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

// TestScaleOutPrefersHostWithFreeCPU uses a service on hosts a and b whose CPU is
// above its threshold.
func TestScaleOutPrefersHostWithFreeCPU(t *testing.T) {
	const all = 1.0
	busy := plan.HostUse{CPU: all, Instances: 0.8}
	for _, tc := range []struct {
		name  string
		hosts map[string]plan.HostUse
		want  []string
	}{
		{"nothing is known", nil, []string{"scale web to 2: above_threshold", "place web-2 v1 on b"}},
		{"both are full", map[string]plan.HostUse{"a": busy, "b": busy}, nil},
		{"only a is known, and full", map[string]plan.HostUse{"a": busy}, []string{"scale web to 2: above_threshold", "place web-2 v1 on b"}},
		{"b is full", map[string]plan.HostUse{"b": busy}, []string{"scale web to 2: above_threshold", "place web-2 v1 on a"}},
		{"others than instances fill them", map[string]plan.HostUse{"a": {CPU: all, Instances: 0.3}, "b": {CPU: all}}, []string{"scale web to 2: above_threshold", "place web-2 v1 on b"}},
		{"nearly full", map[string]plan.HostUse{"a": busy, "b": {CPU: 0.92, Instances: 0.8, Waiting: 0.1}}, []string{"scale web to 2: above_threshold", "place web-2 v1 on b"}},
		{"nearly full, and processes wait", map[string]plan.HostUse{"a": busy, "b": {CPU: 0.92, Instances: 0.8, Waiting: 0.7}}, nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := web("v1", 1)
			s.Autoscale = &autoscale.Policy{Min: 1, Max: 2}
			w := newWorld(t, s)
			w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
			w.wants(w.round(), "place web-1 v1 on a")
			w.ready()
			var frames []autoscale.Frame
			for range 60 {
				w.now = w.now.Add(time.Second)
				frames = append(frames, autoscale.Frame{At: w.now, Counted: 1, Use: autoscale.Use{autoscale.CPU: 0.85}})
			}
			r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster, Frames: func(string) []autoscale.Frame { return frames }, Hosts: tc.hosts})
			var said []string
			for _, step := range r.Steps {
				said = append(said, w.say(step.Command))
			}
			w.wants(said, tc.want...)
			if full := r.Decisions["web"].Reason == autoscale.ReasonHostFull; full != (tc.want == nil) {
				t.Errorf("decided: %s", r.Decisions["web"].Sentence("web"))
			}
		})
	}
}

// TestScaleOutOnFullHost uses one instance above its threshold on a full host.
func TestScaleOutOnFullHost(t *testing.T) {
	for _, tc := range []struct {
		name string
		// limit is a fraction of the host, and use is a fraction of the limit.
		limit, use, throttled float64
		grows                 bool
	}{
		{"others fill the host, and it is at its limit", 0.1, 1, 1, true},
		{"its limit throttles it", 0.1, 0.85, 0.7, true},
		{"it does not get its limit", 0.1, 0.85, 0, false},
		{"it fills the host itself", 0.9, 1, 1, false},
		{"it has no limit", 0, 1, 0, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s := web("v1", 1)
			host, _ := newWorld(t, s).Hosts.Get("a")
			s.Autoscale, s.Container.Resources.CPULimit = &autoscale.Policy{Min: 1, Max: 2}, tc.limit*host.CPUs
			w := newWorld(t, s)
			w.round()
			w.ready()
			var frames []autoscale.Frame
			for range 60 {
				w.now = w.now.Add(time.Second)
				frames = append(frames, autoscale.Frame{At: w.now, Counted: 1, Use: autoscale.Use{autoscale.CPU: tc.use}, Throttled: tc.throttled})
			}
			d := plan.Round(plan.View{
				Now: w.now, Cluster: w.Cluster, Frames: func(string) []autoscale.Frame { return frames },
				Hosts: map[string]plan.HostUse{"a": {CPU: 1, Instances: 0.95}},
			}).Decisions["web"]
			if d.Changes() != tc.grows || (!tc.grows && d.Reason != autoscale.ReasonHostFull) {
				t.Error(d.Sentence("web"))
			}
		})
	}
}
