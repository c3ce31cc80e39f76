package autoscale

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
)

// Metric is a signal that a policy can keep within a band. Adding one requires
// only a constant and a row in metricTable, which samples, frames, policies,
// decisions and their JSON all derive from.
type Metric int

// The supported metrics.
const (
	// CPU is the fraction of the CPU limit in use. It cannot exceed the limit,
	// so a saturated CPU hides demand.
	CPU Metric = iota
	// Memory is the fraction of the memory limit in use, excluding caches that
	// the kernel can reclaim.
	Memory
	// Requests is the number of requests per second. InFlight is the number of
	// requests awaiting a response.
	Requests
	InFlight
	// LatencyP50, LatencyP95 and LatencyP99 are response time percentiles in
	// seconds.
	LatencyP50
	LatencyP95
	LatencyP99
	// Own is an application metric, such as a queue length.
	Own
	metrics // number of metrics
)

// origin is the source of a metric, which determines how it is aggregated.
type origin int

const (
	// ofInstance metrics are a fraction of an instance's limit.
	ofInstance origin = iota
	// ofClients metrics are measured by the load balancers for the entire
	// service and divided among its ready instances.
	ofClients
	// ofAnswers metrics are also measured by the load balancers, but apply
	// undivided to every instance.
	ofAnswers
	// ofApplication metrics are reported by the application for the entire
	// service.
	ofApplication
)

// metricTable holds the name of each metric, which is its key in the API and in
// the log. Names must never change.
var metricTable = [metrics]struct {
	name string
	origin
}{
	CPU:        {name: "cpu"},
	Memory:     {name: "memory"},
	Requests:   {"requests", ofClients},
	InFlight:   {"in_flight", ofClients},
	LatencyP50: {"latency_p50", ofAnswers},
	LatencyP95: {"latency_p95", ofAnswers},
	LatencyP99: {"latency_p99", ofAnswers},
	Own:        {"own_metric", ofApplication},
}

// String returns the metric's name.
func (m Metric) String() string { return metricTable[m].name }

// OfInstance reports whether m is measured per instance, relative to the
// instance's limit. Other metrics are measured for the entire service.
func (m Metric) OfInstance() bool { return metricTable[m].origin == ofInstance }

// OfClients reports whether m is measured by the load balancers.
func (m Metric) OfClients() bool {
	return metricTable[m].origin == ofClients || metricTable[m].origin == ofAnswers
}

func (m Metric) isLatency() bool { return metricTable[m].origin == ofAnswers }

// Metrics returns all metrics in display order.
func Metrics() []Metric {
	all := make([]Metric, metrics)
	for m := range metrics {
		all[m] = m
	}
	return all
}

// PerMetric holds one value for each metric. In JSON, the values are inlined
// into the enclosing object, keyed by metric name, at the position of the
// PerMetric field. This keeps logs, snapshots and clients compatible in both
// directions with versions that have a struct field for each metric.
type PerMetric[T comparable] [metrics]T

// Bands holds the band of each metric in a policy. A zero Band is ignored.
type Bands = PerMetric[Band]

// Use is the utilization of an instance, or the mean of several, as fractions
// of the container's limits, where 1 is the full limit. Request metrics are in
// requests, requests per second and seconds. An application metric has its own
// unit.
type Use = PerMetric[float64]

// MarshalJSON encodes the values by metric name. Zero values are omitted,
// except for numbers of per-instance metrics.
func (v PerMetric[T]) MarshalJSON() ([]byte, error) {
	var zero T
	_, number := any(zero).(float64)
	out := []byte("{")
	for m, value := range v {
		if value == zero && !(number && Metric(m).OfInstance()) {
			continue
		}
		text, err := json.Marshal(value)
		if err != nil {
			return nil, fmt.Errorf("encode %s: %w", Metric(m), err)
		}
		if len(out) > 1 {
			out = append(out, ',')
		}
		out = fmt.Appendf(out, "%q:%s", Metric(m), text)
	}
	return append(out, '}'), nil
}

// UnmarshalJSON decodes the values from an object that may have other fields.
// Absent values are zero.
func (v *PerMetric[T]) UnmarshalJSON(object []byte) error {
	var fields map[string]json.RawMessage
	if err := json.Unmarshal(object, &fields); err != nil {
		return err
	}
	*v = PerMetric[T]{}
	for m := range v {
		text, ok := fields[Metric(m).String()]
		if !ok {
			continue
		}
		if err := json.Unmarshal(text, &v[m]); err != nil {
			return fmt.Errorf("decode %s: %w", Metric(m), err)
		}
	}
	return nil
}

// inlined is the JSON prefix of a PerMetric field before its values are moved
// into the enclosing object.
const inlined = `"inline":{`

// encode implements MarshalJSON for a type with a PerMetric field tagged
// "inline". plain is the value converted to a type without that method. If the
// field is present, it must not be empty.
func encode(plain any) ([]byte, error) {
	object, err := json.Marshal(plain)
	if err != nil {
		return nil, err
	}
	before, rest, found := bytes.Cut(object, []byte(inlined))
	if !found {
		return object, nil
	}
	depth := 1
	end := 0
	for ; depth > 0; end++ {
		// The object holds only metric names and numbers, so no string contains
		// a brace.
		switch rest[end] {
		case '{':
			depth++
		case '}':
			depth--
		}
	}
	return slices.Concat(before, rest[:end-1], rest[end:]), nil
}

// decode implements UnmarshalJSON for the types that use encode.
func decode(object []byte, plain, list any) error {
	if err := json.Unmarshal(object, plain); err != nil {
		return err
	}
	return json.Unmarshal(object, list)
}

type (
	plainPolicy   Policy
	plainSample   Sample
	plainFrame    Frame
	plainDecision Decision
)

// MarshalJSON encodes the bands inline with the other fields.
func (p Policy) MarshalJSON() ([]byte, error) {
	return encode(plainPolicy(p))
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (p *Policy) UnmarshalJSON(data []byte) error {
	return decode(data, (*plainPolicy)(p), &p.Bands)
}

// MarshalJSON encodes Use inline with the other fields.
func (s Sample) MarshalJSON() ([]byte, error) {
	return encode(plainSample(s))
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (s *Sample) UnmarshalJSON(data []byte) error { return decode(data, (*plainSample)(s), &s.Use) }

// MarshalJSON encodes Use inline with the other fields.
func (f Frame) MarshalJSON() ([]byte, error) {
	return encode(plainFrame(f))
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (f *Frame) UnmarshalJSON(data []byte) error { return decode(data, (*plainFrame)(f), &f.Use) }

// MarshalJSON encodes the measures inline with the other fields.
func (d Decision) MarshalJSON() ([]byte, error) {
	return encode(plainDecision(d))
}

// UnmarshalJSON decodes the output of MarshalJSON.
func (d *Decision) UnmarshalJSON(data []byte) error {
	return decode(data, (*plainDecision)(d), &d.Measures)
}
