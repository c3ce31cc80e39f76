package autoscale

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

// BenchmarkDecide measures one decision over three minutes of 250ms frames, for
// each outcome.
func BenchmarkDecide(b *testing.B) {
	quick := func(in *Input) {
		in.Policy.SampleEvery = 250 * time.Millisecond
		in.Policy.In.Stabilization = 150 * time.Second
		f := in.Frames[0]
		in.Frames = make([]Frame, 720)
		for i := range in.Frames {
			in.Frames[i] = f
			in.Frames[i].At = ago(time.Duration(719-i) * 250 * time.Millisecond)
		}
	}
	for _, bc := range []struct {
		reason Reason
		in     Input
	}{
		{ReasonWithinBand, steady(4, 0.5).with(quick)},
		{ReasonAboveThreshold, steady(4, 0.8).with(quick)},
		{ReasonBelowThreshold, steady(4, 0.1).with(quick)},
		{ReasonAtMin, steady(4, 0.1).with(quick, bounds(4, 10))},
	} {
		b.Run(string(bc.reason), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				if d := Decide(bc.in); d.Reason != bc.reason {
					b.Fatal(d.Sentence("it"))
				}
			}
		})
	}
}

// BenchmarkRound measures decisions for 2000 services, of which one in ten
// could scale in and one in a hundred scales out.
func BenchmarkRound(b *testing.B) {
	inputs := slices.Repeat([]Input{steady(4, 0.5)}, 2000)
	for i := range inputs {
		switch {
		case i%100 == 0:
			inputs[i] = steady(4, 0.8)
		case i%10 == 1:
			inputs[i] = steady(4, 0.1)
		}
	}
	b.ReportAllocs()
	for b.Loop() {
		changes := 0
		for i := range inputs {
			if Decide(inputs[i]).Changes() {
				changes++
			}
		}
		if changes != 220 {
			b.Fatalf("%d changes", changes)
		}
	}
}

// BenchmarkGather measures building a frame for 1000 instances.
func BenchmarkGather(b *testing.B) {
	samples := map[string]Sample{}
	var members []Member
	for i := range 1000 {
		id := fmt.Sprint("backend-", i)
		members = append(members, Member{ID: id, ReadySince: ago(time.Hour)})
		samples[id] = Sample{Instance: id, At: now(), Use: Use{CPU: 0.5, Memory: 0.25}}
	}
	p := policy()
	b.ReportAllocs()
	for b.Loop() {
		if f := Gather(now(), p, members, samples); f.Counted != 1000 {
			b.Fatalf("%+v", f)
		}
	}
}
