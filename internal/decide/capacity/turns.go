package capacity

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
)

// Turn holds the values of one metric at which a decision would have changed,
// all else being equal.
type Turn struct {
	Metric string `json:"metric"`
	// Grows and Shrinks are the scale-out and scale-in points, or 0 if no value
	// would have had that effect.
	Grows   float64 `json:"grows_at,omitempty"`
	Shrinks float64 `json:"shrinks_at,omitempty"`
}

// turnSteps is the number of bisection steps, which locates a turning point to
// within a thousandth of the range.
const turnSteps = 12

// Turns returns, for each metric of the policy, the value at which the service
// would have scaled out and the value below which it would have scaled in. It
// assumes that the metric was constant at that value and that everything else
// was unchanged.
func Turns(in autoscale.Input) []Turn {
	var out []Turn
	policy := in.Policy.WithDefaults()
	usable := autoscale.Decide(in).Measures[autoscale.CPU].Cores
	for _, m := range autoscale.Metrics() {
		band := policy.Bands[m]
		if band == (autoscale.Band{}) {
			continue
		}
		// Upper end of the search. Per-instance usage never exceeds its limit.
		most := 3 * band.Above
		if m.OfInstance() {
			most = 1
		}
		t := Turn{Metric: m.String()}
		grows := func(use float64) bool { d := at(in, m, use, usable); return d.To > d.From }
		shrinks := func(use float64) bool { d := at(in, m, use, usable); return d.To < d.From }
		if grows(most) && !grows(0) {
			t.Grows = turning(0, most, grows)
		}
		if shrinks(0) && !shrinks(most) {
			t.Shrinks = turning(most, 0, shrinks)
		}
		if t.Grows > 0 || t.Shrinks > 0 {
			out = append(out, t)
		}
	}
	return out
}

// turning bisects the range for the value closest to from at which is returns
// true. The predicate must hold at to.
func turning(from, to float64, is func(float64) bool) float64 {
	for range turnSteps {
		middle := (from + to) / 2
		if is(middle) {
			to = middle
		} else {
			from = middle
		}
	}
	return to
}

// at returns the decision with metric m set to use. Request metrics are
// recorded as a sum over the service, so use is scaled by the number of ready
// instances. CPU usage is a fraction of the usable cores, if they are known.
func at(in autoscale.Input, m autoscale.Metric, use, usable float64) autoscale.Decision {
	in.Frames = slices.Clone(in.Frames)
	for n := range in.Frames {
		f := &in.Frames[n]
		f.Use[m] = use
		if m == autoscale.Memory {
			f.IdleMemory = 0
		}
		if m == autoscale.CPU {
			f.OwnCPU, f.TestCount = 0, 0
		}
		if m == autoscale.Requests || m == autoscale.InFlight {
			f.Use[m] = use * float64(max(1, f.Counted+f.Missing+f.Warming))
		}
		if m == autoscale.CPU && usable > 0 {
			f.Use[m] = use * usable / cmp.Or(f.CPUs, 1)
		}
		if m == autoscale.CPU && use < .9 {
			f.Throttled = 0
		}
	}
	return autoscale.Decide(in)
}
