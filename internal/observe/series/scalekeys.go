package series

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/autoscale"
)

// This file edits the bounds and thresholds of a scaling policy by their keys
// in x-autoscale, so that a preview and the compose file describe the same change.

// threshold describes the keys of one metric.
type threshold struct {
	metric autoscale.Metric
	// below is empty if the lower threshold follows from the upper one.
	above, below string
	// format returns a value as it is written in the compose file.
	format func(float64) string
}

func thresholds() []threshold {
	with := func(factor float64, unit string) func(float64) string {
		return func(x float64) string { return strconv.FormatFloat(math.Round(x*factor*1e6)/1e6, 'f', -1, 64) + unit }
	}
	return []threshold{
		{autoscale.CPU, "cpu.scale_out_above", "cpu.scale_in_below", with(100, "%")},
		{autoscale.Memory, "memory.scale_out_above", "memory.scale_in_below", with(100, "%")},
		{autoscale.Requests, "requests.per_instance", "", with(1, "/s")},
		{autoscale.InFlight, "in_flight.per_instance", "", with(1, "")},
		{autoscale.LatencyP50, "latency.p50", "", with(1000, "ms")},
		{autoscale.LatencyP95, "latency.p95", "", with(1000, "ms")},
		{autoscale.LatencyP99, "latency.p99", "", with(1000, "ms")},
		{autoscale.Own, "metric.per_instance", "", with(1, "")},
	}
}

// ScaleKeys returns the keys that Edit accepts.
func ScaleKeys() []string {
	keys := []string{"min", "max"}
	for _, t := range thresholds() {
		if keys = append(keys, t.above); t.below != "" {
			keys = append(keys, t.below)
		}
	}
	return keys
}

// maxInstances is the compose file's limit for min and max.
const maxInstances = 1000

// EditPolicy returns p with other values, and the text of each key that must change in the
// compose file. Values are fractions, counts, rates per second or seconds. Only the
// thresholds of metrics that p already uses can be set.
func EditPolicy(p autoscale.Policy, values map[string]float64) (autoscale.Policy, map[string]string, error) {
	p = p.WithDefaults()
	for _, key := range slices.Sorted(maps.Keys(values)) {
		if !slices.Contains(ScaleKeys(), key) {
			return p, nil, fmt.Errorf("unknown key %q: expected one of %s", key, strings.Join(ScaleKeys(), ", "))
		}
		if x := values[key]; !(x > 0) || math.IsInf(x, 0) {
			return p, nil, fmt.Errorf("%s %v must be a number above 0", key, x)
		}
	}
	text := map[string]string{}
	for key, bound := range map[string]*int{"min": &p.Min, "max": &p.Max} {
		x, ok := values[key]
		if ok && (x != math.Trunc(x) || x > maxInstances) {
			return p, nil, fmt.Errorf("%s %v must be an integer from 1 to %d", key, x, maxInstances)
		}
		if ok && int(x) != *bound {
			*bound, text[key] = int(x), strconv.Itoa(int(x))
		}
	}
	for _, t := range thresholds() {
		// Any value replaces automatic sizing, even if it equals the default band.
		automatic := t.metric == autoscale.CPU && p.Automatic() && values[t.above]+values[t.below] > 0
		if err := t.edit(&p.Bands[t.metric], automatic, values, text); err != nil {
			return p, nil, err
		}
	}
	if text["cpu.scale_out_above"] != "" && p.Automatic() {
		p.ExplicitCPU = true
	}
	return p, text, p.Validate()
}

func (t threshold) edit(band *autoscale.Band, force bool, values map[string]float64, text map[string]string) error {
	edited := *band
	if x, ok := values[t.above]; ok && t.below == "" {
		edited = autoscale.UpTo(x)
	} else if ok {
		edited.Above = x
	}
	if x, ok := values[t.below]; ok {
		edited.Below = x
	}
	switch {
	case !force && t.format(edited.Above) == t.format(band.Above) && t.format(edited.Below) == t.format(band.Below):
		return nil
	case *band == autoscale.Band{}:
		return fmt.Errorf("the service does not scale on %s; add that threshold to the compose file", t.metric)
	}
	// The compose file needs both ends of a band, and may have neither.
	*band, text[t.above] = edited, t.format(edited.Above)
	if t.below != "" {
		text[t.below] = t.format(edited.Below)
	}
	return nil
}

// EditService is Edit for a service whose min is 0 if sleeps is set, and also accepts a min of 0.
// The policy applies while the service is awake, so its minimum is at least 1.
func EditService(p autoscale.Policy, sleeps bool, values map[string]float64) (autoscale.Policy, map[string]string, error) {
	least, set := values["min"]
	if set && least == 0 {
		values = maps.Clone(values)
		values["min"] = 1
	}
	p, text, err := EditPolicy(p, values)
	if err == nil && set && sleeps != (least == 0) {
		text["min"] = strconv.Itoa(int(least))
	}
	return p, text, err
}
