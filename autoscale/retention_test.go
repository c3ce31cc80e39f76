package autoscale

import (
	"strings"
	"testing"
	"time"
)

// playMemory runs a service with CPU and memory thresholds for 40 minutes. frame returns the usage of n instances.
func playMemory(start int, frame func(second int, n float64) Frame) (most int, last Decision) {
	in := Input{Policy: policy(), Desired: start}
	in.Policy.Bands[Memory] = band()
	var r Retention
	for second := range 2400 {
		in.Now = now().Add(time.Duration(second) * time.Second)
		in.Ready = in.Desired
		f := frame(second, float64(in.Ready))
		f.At = in.Now
		f.Counted = in.Ready
		r.Mark(in.Policy, &f)
		in.Frames = append(in.Frames, f)
		if last = Decide(in); last.To > last.From {
			in.LastOut = in.Now
		} else if last.Changes() {
			in.LastIn = in.Now
		}
		in.Desired = last.To
		most = max(most, last.To)
	}
	return most, last
}

func TestMemoryWithoutLoadMovesNoCount(t *testing.T) {
	for name, tc := range map[string]struct {
		start int
		frame func(int, float64) Frame
	}{
		"retained heaps": {4, func(int, float64) Frame { return Frame{Use: Use{CPU: 0.002, Memory: 0.55}} }},
		"garbage": {1, func(s int, _ float64) Frame {
			f := Frame{Sockets: 12, Use: Use{CPU: 0.005, Memory: 0.6 + float64(s%26)/100}}
			if s%26 == 25 {
				f.Use[CPU] = 0.15
			}
			return f
		}},
		"a light load after a peak": {4, func(s int, n float64) Frame {
			if s < 120 {
				return Frame{Use: Use{CPU: 2.4 / n, Requests: 400, Memory: 0.55}}
			}
			return Frame{Use: Use{CPU: 0.12 / n, Requests: 20, Memory: 0.55}}
		}},
		"the remaining instance has the largest heap": {2, func(s int, n float64) Frame {
			if s < 120 {
				return Frame{Use: Use{CPU: 1.2 / n, Memory: 0.55}}
			}
			return Frame{Use: Use{CPU: 0.1 / n, Memory: 0.25 + 0.6/n}}
		}},
	} {
		most, last := playMemory(tc.start, tc.frame)
		if why := last.Sentence("it"); most > tc.start || last.To != 1 || !strings.Contains(why, "hold regardless of load") {
			t.Errorf("%s: at most %d; %s", name, most, why)
		}
	}
}

func TestMemoryOfLoadScalesAtItsThreshold(t *testing.T) {
	for name, load := range map[string]Frame{
		"requests":               {Use: Use{Requests: 20}},
		"slow requests":          {Use: Use{InFlight: 2}},
		"a worker that computes": {Use: Use{CPU: 0.05}},
		"a worker that waits":    {Jobs: 1},
		"a worker with a queue":  {Use: Use{Own: 5}},
		"silent connections":     {Sockets: 500},
	} {
		for memory, want := range map[float64]int{0.69: 1, 0.71: 2} {
			most, last := playMemory(1, func(s int, n float64) Frame {
				if s < 120 {
					// An earlier, higher load needed no memory.
					return Frame{Use: Use{CPU: 0.6, Requests: 300, Memory: 0.1}}
				}
				f := load
				f.Use[Memory] = 0.1 + min(1, float64(s-120)/600)*(memory-0.1)/n
				return f
			})
			if most != want || last.To != want {
				t.Errorf("%s at %g: at most %d; %s", name, memory, most, last.Sentence("it"))
			}
		}
	}
}

func TestSentenceHasTheMeasuredUsage(t *testing.T) {
	in := steady(2, 0).with(memoryBand(Band{Above: 0.8, Below: 0.5}))
	in = in.with(newest(600, Frame{Counted: 2, Use: Use{CPU: 0.01, Memory: 0.62}, OwnCPU: 0.9, IdleMemory: 0.62}))
	if why := Decide(in).Sentence("it"); !strings.Contains(why, "cpu is at 91% (1% for its load) and memory at 62% (0% for its load)") {
		t.Error(why)
	}
}

func TestHealthCheckIsNoLoad(t *testing.T) {
	samples := map[string]Sample{"a": {At: now(), Use: Use{CPU: 1}, CPUCores: 1, CheckCPU: 0.98, Throttled: 1}}
	f := Gather(now(), policy(), []Member{{ID: "a"}}, samples)
	d := Decide(steady(1, 0.02).with(newest(3, f)))
	if why := d.Sentence("it"); d.Changes() || f.AtLimit() || !strings.HasSuffix(why, "ignores up to 98% cpu for health checks") {
		t.Error(why)
	}
}

func TestKillForMemoryIsSaturation(t *testing.T) {
	killed := steady(3, 0.4).with(memoryBand(band()), func(in *Input) { in.Kills = Kills{Count: 2, Last: ago(time.Second)} })
	unmeasured := killed.with(counts(3, 0, 3), newest(600, Frame{Use: Use{Requests: 50}}))
	for name, tc := range map[string]struct {
		in   Input
		want int
	}{
		"under load":           {killed, 5},
		"before any sample":    {unmeasured, 5},
		"without thresholds":   {unmeasured.with(memoryBand(Band{}), cpuBand(Band{})), 5},
		"near the maximum":     {killed.with(bounds(1, 4)), 4},
		"already scaled out":   {killed.with(lastOut(0)), 3},
		"idle":                 {killed.with(newest(600, Frame{Counted: 3})), 3},
		"only a CPU threshold": {killed.with(memoryBand(Band{})), 3},
		"a fixed footprint":    {killed.with(notShared), 3},
		"a rollout":            {killed.with(func(in *Input) { in.Rolling = true }), 3},
		"long ago":             {killed.with(func(in *Input) { in.Kills.Last = ago(time.Hour) }), 3},
	} {
		d := Decide(tc.in)
		if why := d.Sentence("it"); d.To != tc.want || d.Changes() != strings.Contains(why, "ran out of memory 2 times") {
			t.Errorf("%s: %s", name, why)
		}
	}
}
