package capacity

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
)

// Limits holds an instance's resource limits. Zero means unlimited.
type Limits struct {
	CPU    float64
	Memory int64
}

// Advice is a recommended value for a compose file key, with the reason.
type Advice struct {
	// Key is the path of the key, such as x-autoscale.min.
	Key string `json:"key"`
	// Now is the current value, or empty if the key is unset.
	Now    string `json:"now,omitempty"`
	Value  string `json:"value"`
	Reason string `json:"reason"`
	// Keep reports whether the current value is fine.
	Keep bool `json:"keep"`
	// Unknown is set if the recorded load allows no recommendation. Keep is then
	// set too.
	Unknown bool `json:"unknown,omitzero"`
}

const (
	// goodUse is the target CPU usage for computing instance counts.
	goodUse = .65
	// growthRoom is the headroom factor over the highest recorded load.
	growthRoom = 1.5
	// memoryRoom is the headroom factor over the highest recorded memory usage.
	memoryRoom = 1.3
	// fewLate is the fraction of late work that is acceptable for a cheaper
	// policy.
	fewLate = .001
)

// Recommend returns the bounds, thresholds and limits that suit the recorded
// load. If CPU usage does not explain the measured latency, it recommends no
// bounds or thresholds and gives the reason.
func Recommend(ctx context.Context, p autoscale.Policy, limits Limits, l Load) ([]Advice, error) {
	if l.Span() == 0 {
		return nil, ErrNothingRecorded
	}
	var needs, memory []float64
	var highest float64
	for _, m := range l.Moments {
		if math.IsNaN(m.CPU) {
			continue
		}
		needs = append(needs, m.CPU)
		if m.Memory > 0 {
			memory = append(memory, m.Memory)
		}
		if m.Instances > 0 {
			highest = max(highest, m.CPU/m.Instances)
		}
	}
	slices.Sort(needs)
	day := l.busiestDay()
	today := Simulate(ctx, p, day)
	var out []Advice
	doubt := l.doubt(today)
	if doubt != "" {
		bounds := fmt.Sprintf("{min: %d, max: %d}", p.Min, p.Max)
		out = append(out, Advice{Key: "x-autoscale", Now: bounds, Value: bounds, Keep: true, Unknown: true, Reason: doubt})
	} else {
		out = append(out, minimum(p, needs), maximum(p, needs), threshold(ctx, p, day, today))
	}
	if limits.Memory > 0 && len(memory) > 0 {
		out = append(out, memoryLimit(limits.Memory, slices.Max(memory)))
	}
	if limits.CPU == 0 {
		out = append(out, advise("deploy.resources.limits.cpus", "", "1",
			"without a limit, 100% CPU means the entire host, and an instance's capacity is known only once it saturates; set the limit to the number of cores that the application uses"))
	}
	if doubt == "" && limits.CPU > 0 && highest > 0 && highest < .3 && needs[len(needs)-1] < float64(max(1, p.Min))*.3 {
		value := max(.1, math.Ceil(limits.CPU*highest/goodUse*10)/10)
		out = append(out, advise("deploy.resources.limits.cpus", fmt.Sprintf("%g", limits.CPU), fmt.Sprintf("%g", value),
			fmt.Sprintf("instances never used more than %s of their CPU limit, also at the smallest count", percent(highest))))
	}
	return out, nil
}

func advise(key, now, value, reason string) Advice {
	return Advice{Key: key, Now: now, Value: value, Reason: reason, Keep: now == value}
}

func count(load float64) int { return max(1, int(math.Ceil(load/goodUse-1e-9))) }

func minimum(p autoscale.Policy, needs []float64) Advice {
	quiet := needs[len(needs)/10]
	value := count(quiet)
	reason := fmt.Sprintf("for a tenth of the time the load was at most %.2f instances' worth of CPU, which needs %d at %s", quiet, value, percent(goodUse))
	if value < 2 && p.Min >= 2 {
		value = 2
		reason = reason + "; the second one serves while the first is replaced"
	}
	return advise("x-autoscale.min", fmt.Sprint(p.Min), fmt.Sprint(value), reason)
}

func maximum(p autoscale.Policy, needs []float64) Advice {
	most := needs[len(needs)-1]
	value := count(most * growthRoom)
	reason := fmt.Sprintf("the peak load was %.2f instances' worth of CPU; this leaves 50%% headroom", most)
	if value < p.Max && p.Max <= 2*value {
		value = p.Max
		reason = reason + ", and the current value is not much higher"
	}
	return advise("x-autoscale.max", fmt.Sprint(p.Max), fmt.Sprint(max(value, p.Min)), reason)
}

// threshold tries several CPU scale-out thresholds and picks the one with the
// fewest instance-hours whose late work is negligible or no worse than under
// the current threshold. It stays below the usage at which a CPU limit hides
// the load.
func threshold(ctx context.Context, p autoscale.Policy, l Load, today Outcome) Advice {
	now := p.WithDefaults().Bands[autoscale.CPU]
	if p.WithDefaults().Bands == (autoscale.Policy{}).WithDefaults().Bands && !p.ExplicitCPU && today.Late <= fewLate {
		// A threshold would replace the model, which also covers workers and memory.
		return advise("x-autoscale.cpu", "the default", "the default",
			fmt.Sprintf("on the busiest recorded day, automatic sizing uses %.1f instance-hours with %s of the work late", today.InstanceHours, percent(today.Late)))
	}
	best := now
	least := today
	for _, above := range []float64{.5, .6, .7, .8} {
		try := p
		try.Bands[autoscale.CPU] = autoscale.Band{Above: above, Below: math.Round(above*60) / 100}
		if o := Simulate(ctx, try, l); (o.Late <= max(fewLate, today.Late) && o.InstanceHours < .97*least.InstanceHours) || (least.Late > fewLate && o.Late < least.Late/2) {
			best = try.Bands[autoscale.CPU]
			least = o
		}
	}
	reason := fmt.Sprintf("on the busiest recorded day it uses %.1f instance-hours with %s of the work late; the current thresholds use %.1f with %s",
		least.InstanceHours, percent(least.Late), today.InstanceHours, percent(today.Late))
	if best == now {
		reason = fmt.Sprintf("no other threshold uses clearly fewer than %.1f instance-hours without more than %s of the work being late", today.InstanceHours, percent(today.Late))
	}
	return advise("x-autoscale.cpu", band(now), band(best), reason)
}

func band(b autoscale.Band) string {
	if b == (autoscale.Band{}) {
		return ""
	}
	return fmt.Sprintf("{scale_out_above: %.0f%%, scale_in_below: %.0f%%}", 100*b.Above, 100*b.Below)
}

func memoryLimit(limit int64, most float64) Advice {
	const unit = 32 << 20
	value := int64(math.Ceil(float64(limit)*most*memoryRoom/unit)) * unit
	reason := fmt.Sprintf("instances used at most %s of their limit", percent(most))
	if wide := float64(value) / float64(limit); wide > .7 && wide <= 1.05 {
		value = limit
	}
	return advise("deploy.resources.limits.memory", size(limit), size(value), reason+"; this leaves 30% headroom")
}

func size(bytes int64) string { return fmt.Sprintf("%dM", bytes>>20) }
