package autoscale

import (
	"slices"
	"testing"
	"time"
)

// Request metrics work like CPU: one metric is enough to scale out, and all are
// needed to scale in.
func TestScalingOnRequestMetrics(t *testing.T) {
	busy := newest(9, Frame{Counted: 4, Use: Use{CPU: 0.9, Requests: 40}})
	for _, e := range []expectation{
		{name: "requests above", in: steady(4, 0.1).with(clients(Requests, 60)), to: 7, reason: ReasonAboveThreshold, wanted: 7},
		{name: "in flight above", in: steady(4, 0.1).with(clients(InFlight, 30)), to: 8, reason: ReasonAboveThreshold, wanted: 8},
		{name: "own metric above", in: steady(4, 0.1).with(clients(Own, 150)), to: 8, reason: ReasonAboveThreshold, wanted: 8},
		{name: "on the line", in: steady(4, 0.1).with(clients(Requests, 50)), to: 4, reason: ReasonWithinBand, wanted: 4},
		{name: "one above is enough", in: steady(4, 0.1).with(clients(Requests, 10), cpuBand(band()), busy), to: 8, reason: ReasonSaturated, wanted: 8},
		{name: "below alone", in: steady(4, 0.9).with(clients(Requests, 5)), to: 3, reason: ReasonBelowThreshold, wanted: 1, limits: []Limit{{ReasonMaxStep, 1, 3}}},
		{name: "below, and cpu is not", in: steady(4, 0.6).with(clients(Requests, 5), cpuBand(band())), to: 4, reason: ReasonWithinBand, wanted: 4},
		{name: "instances that start are capacity to come", in: steady(2, 0.1).with(clients(Requests, 70), counts(4, 2, 2)), to: 4, reason: ReasonWarmingUp, wanted: 4},
		{name: "silent instances have their share of the requests", in: steady(4, 0.1).with(clients(Requests, 60), func(in *Input) {
			for i := range in.Frames {
				in.Frames[i].Counted, in.Frames[i].Missing = 3, 1
			}
		}), to: 7, reason: ReasonAboveThreshold, wanted: 7},
		{name: "a host that does not report keeps it from shrinking", in: steady(4, 0.1).with(clients(Requests, 5), blind), to: 4, reason: ReasonMetricsMissing, wanted: 4},
		{name: "and not from growing", in: steady(4, 0.1).with(clients(Requests, 60), blind), to: 7, reason: ReasonAboveThreshold, wanted: 7},
	} {
		e.check(t)
	}
}

// asked sets the request rate and the requests in flight in the newest frames.
func asked(frames int, rate, waiting float64) func(*Input) {
	return func(in *Input) {
		newest(frames, Frame{Counted: in.Ready, Use: Use{Requests: rate, InFlight: waiting}})(in)
	}
}

func TestScaleOutOnRequestsTakesOneStep(t *testing.T) {
	usual := steady(2, 0.1).with(clients(Requests, 30), bounds(1, 60))
	coming := usual.with(counts(6, 2, 4), lastOut(time.Second))
	for _, tc := range []struct {
		name string
		in   Input
		to   int
	}{
		{"the newest frame counts, beyond the default step", usual.with(asked(1, 600, 0)), 16},
		{"a slow database orders no more", usual.with(asked(2, 110, 5000)), 3},
		{"those that come are too few", coming.with(asked(2, 600, 400)), 16},
		{"those that come will do", coming.with(asked(2, 290, 0)), 6},
		{"an operator's step holds", usual.with(asked(1, 600, 0), outStep(Step{Count: 1})), 3},
		{"an operator's cooldown holds", coming.with(asked(2, 600, 0), func(in *Input) { in.Policy.Out.Cooldown = time.Minute }), 6},
		{"an operator's window holds", usual.with(asked(1, 600, 0), func(in *Input) { in.Policy.Out.Window = 10 * time.Second }), 4},
	} {
		if d := Decide(tc.in); d.To != tc.to {
			t.Errorf("%s: want %d: %s", tc.name, tc.to, d.Sentence("it"))
		}
	}
}

func blind(in *Input) {
	for i := range in.Frames {
		in.Frames[i].Blind = true
	}
}

// Scale-in assumes that a blind frame is at the threshold. That is not a measurement.
func TestAssumedValuesAreNotShown(t *testing.T) {
	in := steady(2, 0.1).with(clients(Requests, 5), bounds(1, 60))
	want := Decide(in).Measures[Requests]
	in.Frames = slices.Clone(in.Frames)
	for i := range in.Frames[:len(in.Frames)-2] {
		in.Frames[i].Blind, in.Frames[i].Use[Requests] = true, 0
	}
	d := Decide(in)
	if got := d.Measures[Requests]; got != want || want.In == 0 || d.Changes() {
		t.Errorf("measured %+v, want %+v and no change: %s", got, want, d.Sentence("it"))
	}
}

func TestMergeSumsRequestMetrics(t *testing.T) {
	at := time.Unix(1_800_000_000, 0)
	got := Merge(time.Second,
		[]Frame{{At: at, Counted: 1, Use: Use{CPU: .5, Requests: 10, InFlight: 2, LatencyP95: .2}}},
		[]Frame{{At: at, Use: Use{Requests: 30, LatencyP95: .1}, Blind: true}})
	want := Frame{At: at, Counted: 1, Use: Use{CPU: .5, Requests: 40, InFlight: 2, LatencyP95: .2}, Blind: true}
	if len(got) != 1 || got[0] != want {
		t.Errorf("got %+v", got)
	}
}
