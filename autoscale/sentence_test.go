package autoscale

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// TestSentences covers every reason at least once. The golden file shows what
// an operator reads.
func TestSentences(t *testing.T) {
	both := memoryBand(Band{Above: 0.8, Below: 0.5})
	idle := steady(4, 0.12)
	cases := []struct {
		name string
		in   Input
	}{
		{"within the band", steady(2, 0.41)},
		{"within the band, memory is nearer to its line", steady(2, 0.41).with(both, newest(9, Frame{Counted: 2, Use: Use{CPU: 0.41, Memory: 0.75}}))},
		{"low now, not over the longer window", steady(2, 0.8).with(newest(5, Frame{Counted: 2, Use: Use{CPU: 0.1}}))},
		{"the model is content", quiet(2)},
		{"the model scales out", quiet(3).with(newest(10, serving(3, 2.5)))},
		{"the model scales out for a queue", quiet(3).with(arrivals(100, 150))},
		{"the model scales in", quiet(8)},
		{"the model is at its minimum", quiet(4).with(bounds(4, 8))},
		{"the model is at its maximum", quiet(3).with(bounds(1, 3), arrivals(100, 150))},
		{"a queue at low usage", steady(4, 0.1).with(func(in *Input) { in.Frames[599].Queued = 30 })},
		{"a bottleneck", quiet(6).with(between(1200, 40, serving(3, 1.5)), between(40, 20, waiting(3, 1.5, 500)), newest(20, waiting(6, 1.5, 500)))},
		{"an objective is out of reach", quiet(2).with(objective(1200, 0.42))},
		{"a surplus", steady(15, 0.36).with(bounds(1, 20), func(in *Input) { in.TimeToServe = time.Second })},
		{"just not above", steady(2, 0.6996)},
		{"above", steady(2, 0.74)},
		{"just above", steady(2, 0.7004)},
		{"memory above", steady(2, 0.1).with(both, newest(9, Frame{Counted: 2, Use: Use{CPU: 0.1, Memory: 0.9}}))},
		{"above, with a step and a maximum", steady(8, 0.8).with(outStep(Step{Count: 1}))},
		{"an instance joined within the window", steady(2, 0.99).with(newest(1, Frame{Counted: 3, Use: Use{CPU: 0.75}}), counts(3, 3, 0))},
		{"saturated", steady(2, 0.97)},
		{"saturated, doubled, cut", steady(7, 0.95).with(cpuBand(Band{Above: 0.8, Below: 0.6}))},
		{"saturated, and what arrives is known", steady(2, 0.5).with(arrivals(100, 150))},
		{"below", idle},
		{"below in all", idle.with(both, newest(600, Frame{Counted: 4, Use: Use{CPU: 0.12, Memory: 0.3}}))},
		{"below, by one", steady(2, 0.29)},
		{"below, without any load", steady(2, 0)},
		{"below, down to the minimum", steady(4, 0.05).with(bounds(3, 10))},
		{"below, after a busier time", steady(8, 0.05).with(inStep(Step{Count: 9}), between(150, 110, Frame{Counted: 8, Use: Use{CPU: 0.28}}))},
		{"below, with peaks", steady(8, 0.1).with(inStep(Step{Count: 9}), between(100, 98, Frame{Counted: 8, Use: Use{CPU: 0.4}}))},
		{"cooldown after growing", steady(3, 0.8).with(counts(4, 4, 0), newest(9, Frame{Counted: 3, Warming: 1, Use: Use{CPU: 0.8}}), lastOut(4*time.Second))},
		{"cooldown before shrinking", idle.with(lastIn(17500 * time.Millisecond))},
		{"stabilizing", idle.with(between(100, 50, Frame{Counted: 4, Use: Use{CPU: 0.5}}))},
		{"stabilizing before growing", steady(2, 0.5).with(newest(3, Frame{Counted: 2, Use: Use{CPU: 0.8}}), func(in *Input) { in.Policy.Out.Stabilization = 10 * time.Second })},
		{"at the minimum", idle.with(bounds(4, 10))},
		{"below a raised minimum", idle.with(bounds(6, 10))},
		{"at the maximum", steady(10, 0.98)},
		{"above a lowered maximum", idle.with(bounds(1, 3))},
		{"a peak is foreseen", steady(4, 0.5).with(foreseen(7))},
		{"a peak is foreseen, with a low load", steady(4, 0.1).with(foreseen(4))},
		{"full hosts", steady(4, 0.85).with(hostsFull)},
		{"full hosts, and little use", idle.with(hostsFull)},
		{"full hosts, and memory asks for more", steady(4, 0.85).with(both, newest(9, Frame{Counted: 4, Use: Use{CPU: 0.95, Memory: 0.9}}), hostsFull)},
		{"memory that is not shared", steady(4, 0.1).with(func(in *Input) { in.Policy.Bands = Bands{Memory: {Above: 0.8, Below: 0.5}}; in.MemoryNotShared = true },
			newest(9, Frame{Counted: 4, Use: Use{Memory: 0.85}}))},
		{"one thread of eight cores is full", steady(2, 0.12).with(oneThread(8))},
		{"one thread of eight cores has little to do", steady(4, 0.02).with(oneThread(8))},
		{"starting", steady(2, 0.97).with(counts(4, 2, 2))},
		{"all warming", steady(2, 0).with(newest(600, Frame{Warming: 2}))},
		{"some missing", idle.with(newest(600, Frame{Counted: 3, Missing: 1, Use: Use{CPU: 0.12}}))},
		{"all missing", idle.with(without(600, 0))},
		{"too little yet", idle.with(without(600, 1))},
		{"too little yet of one", steady(1, 0.5).with(without(600, 1))},
		{"nothing ready", idle.with(counts(4, 0, 0))},
		{"would overload", steady(2, 0.34).with(cpuBand(Band{Above: 0.7, Below: 0.4}))},
		{"would overload the only ready one", steady(1, 0.2).with(counts(2, 1, 1))},
		{"requests above", steady(4, 0.1).with(clients(Requests, 62))},
		{"requests rise sharply", steady(1, 0.1).with(clients(Requests, 30), asked(1, 300, 0))},
		{"requests and cpu below", steady(4, 0.1).with(clients(Requests, 5), cpuBand(band()))},
		{"requests inside", steady(4, 0.1).with(clients(Requests, 30))},
		{"in flight above", steady(4, 0.1).with(clients(InFlight, 23.5))},
		{"in flight below", steady(4, 0.1).with(clients(InFlight, 1))},
		{"latency above", quiet(3).with(objective(20, 0.42))},
		{"latency inside", quiet(3).with(objective(20, 0.2))},
		{"a host does not report its clients", steady(4, 0.1).with(clients(Requests, 5), blind)},
		{"an operator's count", steady(2, 0.97).with(hold(6))},
		{"an operator's count is there", steady(2, 0.5).with(hold(2))},
	}
	seen := map[Reason]bool{}
	var b strings.Builder
	for _, tc := range cases {
		d := Decide(tc.in)
		seen[d.Reason] = true
		fmt.Fprintf(&b, "# %s\n%s: %s\n\n", tc.name, d.Reason, d.Sentence("backend"))
	}
	golden(t, "sentences.golden", b.String())
	for _, r := range append(reasons(), ReasonQueueing, ReasonBottleneck, ReasonLatencyUnmet) {
		if !seen[r] {
			t.Errorf("no sentence of the reason %s", r)
		}
	}
}

func TestSentenceOfNoDecision(t *testing.T) {
	if got := (Decision{From: 2, To: 2}).Sentence("backend"); got != "backend stays at 2: no decision has been made yet" {
		t.Error(got)
	}
}

// reasons returns the reasons that need no particular course of events.
func reasons() []Reason {
	return []Reason{
		ReasonAboveThreshold, ReasonSaturated, ReasonBelowThreshold, ReasonSurplus, ReasonWithinBand,
		ReasonCooldown, ReasonStabilizing, ReasonAtMin, ReasonAtMax, ReasonForeseen, ReasonHostFull, ReasonMemoryNotShared, ReasonWarmingUp,
		ReasonMetricsMissing, ReasonWouldOverload, ReasonOperator,
	}
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		if err := os.MkdirAll("testdata", 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	expected, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(expected) {
		t.Errorf("%s differs (run with -update to accept):\n%s", file, got)
	}
}

// The first requests after an idle time fill the CPU for a moment, and then use less of it.
func TestScaleOutGivesTheValueThatCrossedTheThreshold(t *testing.T) {
	for _, tc := range []struct {
		usage []float64
		want  string
	}{
		{[]float64{0.8, 0.35, 0.35}, ""},
		{[]float64{0.75, 0.8}, "cpu is at 80% of its limit without more requests than usual, above its threshold of 70%"},
	} {
		var own OwnUsage
		in, got := Input{Policy: policy(), Desired: 2, Ready: 2}, ""
		in.Policy.Min = 2
		for second, use := range append(slices.Repeat([]float64{0.01}, 60), tc.usage...) {
			f := Frame{At: now().Add(time.Duration(second) * time.Second), Counted: 2, CPUs: 0.5, Use: Use{CPU: use}}
			if use > 0.01 {
				f.Use[Requests], f.Use[InFlight], f.Served = 1, 2, 1
			}
			own.Mark(in.Policy, &f)
			in.Frames, in.Now = append(in.Frames, f), f.At
			if d := Decide(in); d.Changes() && got == "" {
				got = d.Sentence("it")
			}
		}
		if !strings.Contains(got, tc.want) || (got == "") != (tc.want == "") {
			t.Errorf("usage %v: got %q, want %q", tc.usage, got, tc.want)
		}
	}
}
