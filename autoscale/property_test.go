package autoscale

import (
	"math/rand"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func genBand(t *rapid.T) Band {
	below := rapid.Float64Range(0.05, 0.6).Draw(t, "below")
	return Band{Below: below, Above: below + rapid.Float64Range(0.02, 1-below).Draw(t, "gap")}
}

func genSteps(t *rapid.T) Step {
	return Step{Count: rapid.IntRange(0, 5).Draw(t, "step"), Fraction: rapid.Float64Range(0, 1).Draw(t, "fraction")}
}

func genSeconds(t *rapid.T, low, high int, name string) time.Duration {
	return time.Duration(rapid.IntRange(low, high).Draw(t, name)) * time.Second
}

// genPolicy generates a valid policy with short windows.
func genPolicy(t *rapid.T) Policy {
	p := Policy{
		Min:    rapid.IntRange(1, 4).Draw(t, "min"),
		Out:    Pace{Window: genSeconds(t, 2, 4, "out window"), Stabilization: None, Cooldown: genSeconds(t, 1, 20, "out cooldown"), MaxStep: genSteps(t)},
		In:     Pace{Window: genSeconds(t, 2, 10, "in window"), Stabilization: genSeconds(t, 1, 20, "in stabilization"), Cooldown: genSeconds(t, 1, 20, "in cooldown"), MaxStep: genSteps(t)},
		WarmUp: None,
	}
	p.Max = p.Min + rapid.IntRange(0, 12).Draw(t, "range")
	if rapid.IntRange(0, 3).Draw(t, "stabilize out") == 0 {
		p.Out.Stabilization = genSeconds(t, 1, 6, "out stabilization")
	}
	for p.Bands == (Bands{}) {
		for _, m := range Metrics() {
			switch {
			case rapid.IntRange(0, 3).Draw(t, "has "+m.String()) < 3 && m != CPU && m != Memory, m == Memory && rapid.Bool().Draw(t, "has memory"):
			case m.OfInstance():
				p.Bands[m] = genBand(t)
			default:
				p.Bands[m] = UpTo(mostOf(m))
			}
		}
	}
	return p
}

// mostOf returns a per-instance threshold for a service-wide metric.
func mostOf(m Metric) float64 {
	return map[Metric]float64{Requests: 50, InFlight: 20, LatencyP50: 0.05, LatencyP95: 0.3, LatencyP99: 1, Own: 100}[m]
}

// served adds the request metrics of ready instances, each at the given
// fraction of mostOf.
func (f Frame) served(ready int, share float64) Frame {
	for _, m := range Metrics() {
		switch metricTable[m].origin {
		case ofClients, ofApplication:
			f.Use[m] = share * mostOf(m) * float64(ready)
		case ofAnswers:
			f.Use[m] = share * mostOf(m)
		}
	}
	return f
}

// genFrames generates about a minute of frames whose utilization changes in
// steps.
func genFrames(t *rapid.T, ready int) []Frame {
	var frames []Frame
	use := rapid.OneOf(rapid.Float64Range(0, 0.3), rapid.Float64Range(0, 1))
	length := rapid.IntRange(2, 70).Draw(t, "length")
	for len(frames) < length {
		f := Frame{Use: Use{CPU: use.Draw(t, "cpu"), Memory: use.Draw(t, "memory")}, Throttled: use.Draw(t, "throttled")}
		f = f.served(ready, 1.5*use.Draw(t, "clients"))
		f.Blind = rapid.IntRange(0, 19).Draw(t, "blind") == 0
		if rapid.IntRange(0, 5).Draw(t, "odd") == 0 {
			f.Missing = rapid.IntRange(0, ready).Draw(t, "missing")
			f.Warming = rapid.IntRange(0, ready-f.Missing).Draw(t, "warming")
		}
		f.Counted = ready - f.Missing - f.Warming
		if f.Counted == 0 {
			f.Use[CPU], f.Use[Memory], f.Throttled = 0, 0, 0
		}
		for range rapid.IntRange(1, 40).Draw(t, "for") {
			frames = append(frames, f)
		}
	}
	for i := range frames {
		frames[i].At = ago(time.Duration(len(frames)-1-i) * time.Second)
	}
	if rapid.IntRange(0, 9).Draw(t, "gap") == 0 {
		from := rapid.IntRange(0, len(frames)-1).Draw(t, "gap from")
		frames = slices.Delete(frames, from, rapid.IntRange(from, len(frames)).Draw(t, "gap to"))
	}
	return frames
}

func genInput(t *rapid.T) Input {
	in := Input{Now: now(), Policy: genPolicy(t)}
	in.Desired = rapid.IntRange(in.Policy.Min, in.Policy.Max).Draw(t, "desired")
	in.Ready = in.Desired
	in.TimeToServe = genSeconds(t, 0, 80, "time to serve")
	if rapid.IntRange(0, 3).Draw(t, "parks") == 0 {
		in.Parked, in.TimeToStart = rapid.IntRange(1, 10).Draw(t, "parked"), in.TimeToServe+genSeconds(t, 0, 30, "longer to start")
	}
	if rapid.IntRange(0, 3).Draw(t, "is foreseen") == 0 {
		in.Foreseen = rapid.IntRange(0, 20).Draw(t, "foreseen")
	}
	in.HostsFull = rapid.IntRange(0, 9).Draw(t, "hosts full") == 0
	in.MemoryNotShared = rapid.IntRange(0, 4).Draw(t, "memory is not shared") == 0
	if in.MemoryNotShared && rapid.Bool().Draw(t, "only memory") {
		in.Policy.Bands = Bands{Memory: genBand(t)}
	}
	switch rapid.IntRange(0, 9).Draw(t, "odd count") {
	case 0:
		in.Desired = rapid.IntRange(0, 20).Draw(t, "any count")
	case 1, 2:
		in.Ready = rapid.IntRange(0, in.Desired).Draw(t, "ready")
		in.Starting = rapid.IntRange(0, in.Desired-in.Ready).Draw(t, "starting")
	}
	in.Frames = genFrames(t, max(1, in.Ready))
	for _, last := range []*time.Time{&in.LastOut, &in.LastIn} {
		if rapid.Bool().Draw(t, "has changed") {
			*last = now().Add(-genSeconds(t, 0, 60, "since"))
		}
	}
	return in
}

// genBursts generates a service with the default policy that is quiet except
// for a few bursts.
func genBursts(t *rapid.T) Input {
	in := quiet(rapid.IntRange(2, 12).Draw(t, "count"))
	for range rapid.IntRange(1, 5).Draw(t, "bursts") {
		burst(rapid.IntRange(100, 1200).Draw(t, "ago"), rapid.Float64Range(2, 12).Draw(t, "load"))(&in)
	}
	return in
}

func genHeld(t *rapid.T) Input {
	in := genInput(t)
	if rapid.IntRange(0, 19).Draw(t, "bursty") == 19 {
		in = genBursts(t)
	}
	if rapid.IntRange(0, 9).Draw(t, "held") == 0 {
		n := rapid.IntRange(0, 20).Draw(t, "hold")
		in.Hold = &n
	}
	return in
}

// The properties below are only meaningful if the generated inputs are varied.
func TestGeneratedInputsReachEveryReason(t *testing.T) {
	seen := map[Reason]int{}
	gen := rapid.Custom(genHeld)
	for seed := range 3000 {
		in := gen.Example(seed)
		if err := in.Policy.Validate(); err != nil {
			t.Fatalf("a generated policy is not valid: %v", err)
		}
		seen[Decide(in).Reason]++
	}
	for _, r := range reasons() {
		if seen[r] < 3 {
			t.Errorf("%s: %d times", r, seen[r])
		}
	}
	t.Log(seen)
}

func TestTheCountStaysInItsBounds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := genHeld(t)
		d := Decide(in)
		if in.Hold != nil {
			if d.To != *in.Hold || d.Reason != ReasonOperator {
				t.Fatalf("held at %d: %s", *in.Hold, d.Sentence("it"))
			}
			return
		}
		if d.To < in.Policy.Min || d.To > in.Policy.Max {
			t.Fatalf("outside of %d to %d: %s", in.Policy.Min, in.Policy.Max, d.Sentence("it"))
		}
	})
}

func TestReasonMatchesDecision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := genInput(t)
		d := Decide(in)
		step := d.To - d.From
		var ok bool
		switch d.Reason {
		case ReasonAboveThreshold, ReasonSaturated:
			most := in.Policy.WithDefaults().Out.MaxStep
			counted := d.Arriving > 0 || d.Metric == Requests.String() || d.Metric == ByModel
			ok = step > 0 && (step <= most.from(d.From) || (counted && most == defaultOutStep()))
		case ReasonBelowThreshold, ReasonSurplus:
			most := in.Policy.WithDefaults().In.atPaceOf(1).MaxStep
			ok = step < 0 && -step <= most.from(d.From)
		case ReasonMemoryNotShared:
			ok = in.MemoryNotShared && step <= 0
		case ReasonForeseen:
			ok = d.To == min(in.Foreseen, in.Policy.Max)
		case ReasonAtMin:
			ok = d.To == in.Policy.Min
		case ReasonAtMax:
			ok = d.To == in.Policy.Max
		default:
			ok = step == 0
		}
		if !ok {
			t.Fatalf("%s: %s", d.Reason, d.Sentence("it"))
		}
	})
}

func TestForeseenCountOnlyAdds(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := genInput(t)
		in.Foreseen = 0
		without := Decide(in)
		in.Foreseen = rapid.IntRange(0, 20).Draw(t, "foreseen")
		with := Decide(in)
		if with.To < without.To || with.To > max(without.To, in.Foreseen) || (in.TimeToServe < ForeseenFrom && with.To != without.To) {
			t.Fatalf("foreseen %d: %s\nwithout: %s", in.Foreseen, with.Sentence("it"), without.Sentence("it"))
		}
	})
}

func TestLimitsLeadFromWantedToTheCount(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		d := Decide(genHeld(t))
		at := d.Wanted
		for _, l := range d.Limits {
			if l.From != at || l.To == l.From {
				t.Fatalf("%+v of %+v does not follow %d", l, d.Limits, at)
			}
			at = l.To
		}
		if at != d.To {
			t.Fatalf("limits %+v end at %d, the decision at %d", d.Limits, at, d.To)
		}
	})
}

// genComparable generates an input, and the first frame that a test may change and still expect an
// ordered result. Thresholds allow any change. The model learns the cost of a request, the capacity
// and past peaks from its frames, so two of its decisions are comparable only after a common history.
func genComparable(t *rapid.T) (in Input, from int) {
	in = genInput(t)
	if rapid.Bool().Draw(t, "thresholds") {
		clear(in.Policy.Bands[LatencyP50 : LatencyP99+1])
	} else if rapid.Bool().Draw(t, "automatic") {
		in.Policy.Bands = Bands{}
	}
	if !in.Policy.modeled() {
		return in, 0
	}
	ready := max(1, in.Ready)
	load := float64(ready) * rapid.Float64Range(0.1, 0.85).Draw(t, "utilization")
	in.Frames = repeat(120, waiting(ready, load, load))
	return in, len(in.Frames) - rapid.IntRange(1, 60).Draw(t, "changed")
}

func TestMissingSamplesNeverScaleIn(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in, from := genComparable(t)
		before := Decide(in)
		lost := in.with(func(in *Input) {
			for i := from; i < len(in.Frames); i++ {
				f := &in.Frames[i]
				if n := rapid.IntRange(0, f.Counted).Draw(t, "lost"); rapid.Bool().Draw(t, "some") {
					f.Counted -= n
					f.Missing += n
				}
				f.Blind = f.Blind || rapid.IntRange(0, 9).Draw(t, "balancer lost") == 0
			}
		})
		after := Decide(lost)
		if after.To < min(before.To, before.From) {
			t.Fatalf("with all samples: %s\nwith fewer: %s", before.Sentence("it"), after.Sentence("it"))
		}
	})
}

func TestMoreLoadNeverGivesFewer(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in, from := genComparable(t)
		for i := range in.Frames {
			// Without a limit, higher usage could prove that the instances are
			// not saturated.
			in.Frames[i].CPUs = 1
		}
		factor := rapid.SliceOfN(rapid.Float64Range(1, 2), len(in.Frames), len(in.Frames)).Draw(t, "factors")
		// More requests queued earlier would imply fewer arrivals since.
		slices.Sort(factor)
		more := in.with(func(in *Input) {
			for i := from; i < len(in.Frames); i++ {
				for m := range in.Frames[i].Use {
					in.Frames[i].Use[m] *= factor[i]
				}
			}
		})
		less, much := Decide(in), Decide(more)
		if much.To < less.To {
			t.Fatalf("with less load: %s\nwith more: %s", less.Sentence("it"), much.Sentence("it"))
		}
	})
}

// naiveLoad returns the load on the instances of f, assuming the worst for
// unknown values.
func naiveLoad(f *Frame, m Metric, above float64) float64 {
	use, ready := f.Use[m], float64(f.Counted+f.Missing+f.Warming)
	switch m {
	case CPU, Memory:
		if f.Counted == 0 {
			use = 1
		}
		return use*float64(f.Counted+f.Warming) + float64(f.Missing)
	case LatencyP50, LatencyP95, LatencyP99:
		use *= ready
	}
	if f.Blind {
		return max(use, above*ready)
	}
	return use
}

// naivePeak is a reference implementation of the highest load of any Out.Window
// in the scale-in period.
func naivePeak(in Input, m Metric) float64 {
	p := in.Policy.resolved()
	end := in.Frames[len(in.Frames)-1].At
	peak := 0.0
	for _, last := range in.Frames {
		if end.Sub(last.At) > p.In.span()-p.Out.Window {
			continue
		}
		load, n := 0.0, 0
		for i := range in.Frames {
			f := &in.Frames[i]
			if age := last.At.Sub(f.At); age >= 0 && age+p.SampleEvery/2 < p.Out.Window && f.Counted+f.Missing > 0 {
				load += naiveLoad(f, m, p.Bands[m].Above)
				n++
			}
		}
		if n > 0 {
			peak = max(peak, load/float64(n))
		}
	}
	return peak
}

func TestScaleInNeverExceedsUpperThreshold(t *testing.T) {
	shrunk := 0
	rapid.Check(t, func(t *rapid.T) {
		in := genInput(t)
		d := Decide(in)
		if d.Reason != ReasonBelowThreshold && d.Reason != ReasonSurplus {
			return
		}
		shrunk++
		// All removed instances may be serving ones.
		rest := min(d.To, in.Ready-(d.From-d.To))
		for m, b := range in.Policy.Bands {
			if b == (Band{}) || Metric(m).isLatency() || (Metric(m) == Memory && in.MemoryNotShared && in.Policy.Bands != (Bands{Memory: b})) {
				continue
			}
			if use := naivePeak(in, Metric(m)) / float64(rest); rest < 1 || use > overloadHeadroom*b.Above*(1+1e-6) {
				t.Fatalf("%s at %f on %d, above %f: %s", Metric(m), use, rest, b.Above, d.Sentence("it"))
			}
		}
	})
	if shrunk == 0 && !testenv.IsQuick() {
		t.Error("no input shrank")
	}
}

func TestTheSameInputGivesTheSameDecision(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := genHeld(t)
		frames := slices.Clone(in.Frames)
		first, second := Decide(in), Decide(in)
		if diff := cmp.Diff(first, second); diff != "" {
			t.Fatalf("two decisions:\n%s", diff)
		}
		if !slices.Equal(frames, in.Frames) {
			t.Fatal("Decide has changed its frames")
		}
		in.Policy = in.Policy.WithDefaults()
		if diff := cmp.Diff(first, Decide(in)); diff != "" {
			t.Fatalf("defaults make a difference:\n%s", diff)
		}
	})
}

func TestNothingBeforeTheSpanMatters(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		in := genInput(t)
		if len(in.Frames) == 0 {
			return
		}
		p := in.Policy.WithDefaults()
		trimmed := in.with(func(in *Input) {
			oldest := in.Frames[len(in.Frames)-1].At.Add(-p.Span())
			in.Frames = slices.DeleteFunc(in.Frames, func(f Frame) bool { return f.At.Before(oldest) })
		})
		if diff := cmp.Diff(Decide(in), Decide(trimmed)); diff != "" {
			t.Fatalf("(-all +trimmed):\n%s", diff)
		}
	})
}

func TestTheOrderOfMembersDoesNotMatter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		samples := map[string]Sample{}
		var members []Member
		for i := range rapid.IntRange(0, 30).Draw(t, "members") {
			id := strconv.Itoa(i)
			members = append(members, Member{ID: id, ReadySince: now().Add(-genSeconds(t, 0, 12, "ready"))})
			if rapid.IntRange(0, 9).Draw(t, "has sample") > 0 {
				samples[id] = Sample{Instance: id, At: now().Add(-genSeconds(t, 0, 5, "age")), Use: Use{CPU: rapid.Float64Range(0, 1.1).Draw(t, "cpu"), Memory: rapid.Float64Range(0, 1).Draw(t, "memory")}}
			}
		}
		first := Gather(now(), policy(), members, samples)
		if n := first.Counted + first.Missing + first.Warming; n != len(members) {
			t.Fatalf("%d of %d members are in the frame", n, len(members))
		}
		rand.New(rand.NewSource(rapid.Int64().Draw(t, "seed"))).Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
		if second := Gather(now(), policy(), members, samples); first != second {
			t.Fatalf("%+v became %+v", first, second)
		}
	})
}
