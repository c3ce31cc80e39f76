package autoscale

import (
	"math"
	"testing"
	"time"
)

// The instances run on an eight-core host and can use some or all of the cores.
func TestUsableCores(t *testing.T) {
	// frames returns frames of one instance with the given cores, request rate
	// and requests in flight.
	frames := func(seconds int, cores, requests float64, inFlight func(second int) float64) []Frame {
		all := repeat(seconds, Frame{Counted: 1, CPUs: 8})
		for n := range all {
			all[n].Use = Use{CPU: cores / 8, Requests: requests, InFlight: inFlight(n)}
		}
		return all
	}
	piling := func(second int) float64 { return float64(1 + 20*max(0, second-100)) }
	slowly := func(second int) float64 { return float64(3 * second) }
	few := func(second int) float64 { return float64(second % 3) }
	none := func(int) float64 { return 0 }
	for _, tc := range []struct {
		name   string
		before float64
		frames []Frame
		want   float64
	}{
		{"nothing is known", 0, nil, 0},
		{"one thread is full", 0, frames(105, 1, 50, piling), 1},
		{"two threads are full", 0, frames(105, 2, 50, piling), 2},
		{"four threads are full", 0, frames(105, 4, 50, piling), 4},
		{"one thread is a little more than full", 0, frames(20, 1, 50, slowly), 1},
		{"too short to tell", 0, frames(103, 1, 50, piling), 0},
		{"requests are answered", 0, frames(600, 1, 50, few), 0},
		{"all workers are busy, which is measured in requests", 0, frames(120, .4, 50, piling), 0},
		{"something slows the instances down", 0, slowed(frames(120, 2, 50, piling)), 0},
		{"the accept queue is full, and requests are not measured", 0, accepting(frames(10, .4, 0, none)), .4},
		{"the host's cores are full", 0, frames(600, 8, 50, piling), 0},
		{"requests are not measured, and one core is in use", 0, frames(30, .99, 0, none), 1},
		{"requests are not measured, and more is", 0, frames(600, 1.2, 0, none), 0},
		{"requests are not measured, and the load varies", 0, varied(frames(60, 1, 0, none)), 0},
		{"it was learned before", 1, frames(60, .5, 50, few), 1},
		{"it was learned before, and is wrong", 1, frames(60, 3, 50, few), 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			q := queuesOf(history{frames: tc.frames, every: time.Second})
			if got := q.capacity(tc.before, true).usable; math.Abs(got-tc.want) > 1e-3 {
				t.Errorf("got %g, want %g", got, tc.want)
			}
		})
	}
}

// varied alternately lowers and raises the CPU usage of frames by 10%.
func varied(frames []Frame) []Frame {
	for n := range frames {
		frames[n].Use[CPU] *= .9 + .2*float64(n%2)
	}
	return frames
}

// slowed halves the CPU usage of the frames in which requests queue.
func slowed(frames []Frame) []Frame {
	for n := range frames {
		if frames[n].Use[InFlight] > 1 {
			frames[n].Use[CPU] /= 2
		}
	}
	return frames
}

func accepting(frames []Frame) []Frame {
	for n := range frames {
		frames[n].Queued = 40
	}
	return frames
}

func TestScalingOfSingleThreadedInstances(t *testing.T) {
	for _, e := range []expectation{
		{name: "full", in: steady(2, 0.12).with(oneThread(8)), to: 4, reason: ReasonSaturated, wanted: 4},
		{name: "within the band", in: steady(2, 0.06).with(oneThread(8)), to: 2, reason: ReasonWithinBand, wanted: 2},
		{name: "nothing is learned, and fewer would use more than one core", in: steady(4, 0.08).with(oneThread(8), func(in *Input) { in.UsableCores = 0 }), to: 4, reason: ReasonWithinBand, wanted: 4},
		{name: "nothing is learned, and they have used more", in: steady(4, 0.08).with(oneThread(8), func(in *Input) { in.UsableCores = 0 }, between(150, 140, Frame{Counted: 4, CPUs: 8, Use: Use{CPU: .28}})),
			to: 3, reason: ReasonBelowThreshold, wanted: 1, limits: []Limit{{ReasonStabilizing, 1, 2}, {ReasonMaxStep, 2, 3}}},
	} {
		e.check(t)
	}
}

func TestFootprint(t *testing.T) {
	at := func(n int, memory float64) Frame { return Frame{Counted: n, Use: Use{Memory: memory}} }
	four := steady(4, 0).with(memoryBand(Band{Above: .8, Below: .5}), newest(600, at(4, .85)))
	grown := four.with(newest(40, at(6, .85)))
	for _, tc := range []struct {
		name         string
		in           Input
		before, want float64
	}{
		{"more instances take as much each", grown, 0, .85},
		{"the count has not changed", four, 0, 0},
		{"it has hardly changed", four.with(newest(40, at(5, .85))), 0, 0},
		{"it has only just changed", four.with(newest(20, at(8, .85))), 0, 0},
		{"the new ones are not measured", four.with(newest(40, Frame{Counted: 4, Warming: 4, Use: Use{Memory: .85}})), 0, 0},
		{"the new ones warm up for minutes", grown.with(between(500, 40, Frame{Counted: 4, Warming: 2, Use: Use{Memory: .85}})), 0, .85},
		{"they were gone for a moment", grown.with(between(20, 19, at(5, .85))), 0, 0},
		{"silent ones report again", grown.with(between(600, 40, Frame{Counted: 3, Missing: 3, Use: Use{Memory: .85}})), 0, 0},
		{"memory fell, and the load caught up", grown.with(between(40, 39, at(6, .7))), 0, 0},
		{"memory rose with the load", four.with(newest(40, at(6, .95))), 0, 0},
		{"below the threshold", grown.with(memoryBand(Band{Above: .9, Below: .5})), 0, 0},
		{"it outlasts its proof", four, .84, .84},
		{"it outlasts silence", four.with(newest(1, Frame{Missing: 4})), .85, .85},
		{"a rise ends it", grown.with(newest(1, at(6, .9))), .85, 0},
		{"a fall ends it", grown.with(newest(1, at(6, .7))), .85, 0},
		{"the threshold was removed", grown.with(memoryBand(Band{})), .85, 0},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := Footprint{Use: tc.before}
			for _, f := range tc.in.Frames {
				got = got.After(tc.in.Policy, f)
			}
			if got.Use != tc.want {
				t.Errorf("got %g, want %g", got.Use, tc.want)
			}
		})
	}
}
