package autoscale

import (
	"iter"
	"math"
	"time"
)

// Simulate yields the decisions that the policy would have made on recorded
// frames, which must be sorted by At. It yields one decision per frame and
// retains only the frames that the policy needs.
//
// Its model of the service is simple. It starts with the count of the first
// frame and applies each decision, and new instances serve immediately. If its
// count differs from the recorded count, it spreads the recorded load over its
// instances, so utilization rises or falls accordingly, up to the limit. Demand
// that a limit hid during the recording stays hidden.
//
// Deprecated: Use Simulate in package internal/decide/capacity, which models start times and queues.
func Simulate(p Policy, frames iter.Seq[Frame]) iter.Seq[Decision] {
	return func(yield func(Decision) bool) {
		m := model{policy: p}
		for f := range frames {
			if !yield(m.step(f.withUse())) {
				return
			}
		}
	}
}

// model is the simulated service.
type model struct {
	policy          Policy
	desired         int
	begun           bool
	frames          []Frame
	lastOut, lastIn time.Time
}

func (m *model) step(f Frame) Decision {
	if !m.begun {
		m.begun = true
		m.desired = f.Counted + f.Missing + f.Warming
	}
	m.remember(spread(f, m.desired))
	d := Decide(Input{
		Now:     f.At,
		Policy:  m.policy,
		Desired: m.desired,
		Ready:   m.desired,
		Frames:  m.frames,
		LastOut: m.lastOut,
		LastIn:  m.lastIn,
	})
	switch {
	case d.To > d.From:
		m.lastOut = d.At
	case d.To < d.From:
		m.lastIn = d.At
	}
	m.desired = d.To
	return d
}

// remember appends f and retains the frames that the policy needs. It compacts
// the slice only when half of the frames are too old.
func (m *model) remember(f Frame) {
	m.frames = append(m.frames, f)
	old := firstAfter(m.frames, f.At.Add(-m.policy.Span()-m.policy.WithDefaults().SampleEvery))
	if old > len(m.frames)/2 {
		m.frames = append(m.frames[:0], m.frames[old:]...)
	}
}

// spread returns f as it would have been with n instances: the same load and
// the same fraction of missing instances.
func spread(f Frame, n int) Frame {
	had := f.Counted + f.Missing + f.Warming
	if had == n || had == 0 || n == 0 || f.Counted == 0 {
		return f
	}
	missing := min(n-1, int(math.Round(float64(n*f.Missing)/float64(had))))
	counted := n - missing
	// Warming instances carried their share without being counted.
	factor := float64(f.Counted+f.Warming) / float64(counted)
	out := Frame{At: f.At, Counted: counted, Missing: missing, Throttled: min(f.Throttled*factor, 1), CPUs: f.CPUs, Blind: f.Blind}
	for m, use := range f.Use {
		if Metric(m).OfInstance() {
			use = min(use*factor, max(use, 1))
		}
		out.Use[m] = use
	}
	return out
}
