package autoscale

import "slices"

// The CPU and Memory fields of Policy, Sample, Frame and Decision predate PerMetric.
// As inputs they count only if the PerMetric field is zero. As outputs they are set
// only for a caller that used them as inputs, so that other values stay equal to
// their decoded JSON.

// orDeprecated returns v, or the deprecated values if v is zero.
func orDeprecated[T comparable](v PerMetric[T], cpu, memory T) PerMetric[T] {
	if v == (PerMetric[T]{}) {
		v[CPU], v[Memory] = cpu, memory
	}
	return v
}

func (p *Policy) usesDeprecated() bool { return p.CPU != (Band{}) || p.Memory != (Band{}) }

func (f *Frame) usesDeprecated() bool { return f.CPU != 0 || f.Memory != 0 }

func (f Frame) withUse() Frame {
	f.Use = orDeprecated(f.Use, f.CPU, f.Memory)
	return f
}

// decideDeprecated is Decide for a policy with deprecated fields.
func decideDeprecated(input Input) Decision {
	input.Policy.Bands = orDeprecated(input.Policy.Bands, input.Policy.CPU, input.Policy.Memory)
	input.Policy.CPU = Band{}
	input.Policy.Memory = Band{}
	input.Frames = slices.Clone(input.Frames)
	for i, f := range input.Frames {
		input.Frames[i] = f.withUse()
	}
	d := Decide(input)
	d.CPU, d.Memory = d.Measures[CPU], d.Measures[Memory]
	return d
}

// fillDeprecated sets the deprecated fields of merged frames if a part uses them.
func fillDeprecated(merged []Frame, parts [][]Frame) []Frame {
	if slices.ContainsFunc(parts, func(part []Frame) bool {
		return slices.ContainsFunc(part, func(f Frame) bool { return f.usesDeprecated() })
	}) {
		for i, f := range merged {
			merged[i].CPU = f.Use[CPU]
			merged[i].Memory = f.Use[Memory]
		}
	}
	return merged
}

// UsableCores returns the confirmed capacity of an instance without a CPU limit, in
// cores. before is the result for the previous frame.
//
// Deprecated: Use Estimate.After.
func UsableCores(before float64, p Policy, frames []Frame) float64 {
	return Estimate{Cores: before}.After(p, frames, true).Cores
}
