package telemetry

import (
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// inherit records the previous leader's frames, keyed by service.
func (k *Collector) inherit(frames map[string][]autoscale.Frame) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.inherited = frames
	k.past = map[string][]autoscale.Frame{}
}

// framesOf returns a function that returns a service's frames, oldest first:
// the frames from before this leadership term, followed by this leader's frames.
func (k *Collector) framesOf(c state.Cluster) func(service string) []autoscale.Frame {
	return func(service string) []autoscale.Frame {
		k.mu.Lock()
		defer k.mu.Unlock()
		own := k.frames.Frames(service)
		policy := policyOf(c, service)
		if policy == nil || len(k.parts)+len(k.inherited) == 0 || k.now().Sub(k.began) > policy.Span() {
			delete(k.past, service)
			delete(k.inherited, service)
			for _, part := range k.parts {
				delete(part, service)
			}
			return own
		}
		all, merged := k.past[service]
		if !merged {
			begins := k.began
			if len(own) > 0 {
				begins = own[0].At
			}
			all = k.earlier(service, *policy)
			all = slices.Clip(all[:firstFrom(all, begins)])
		}
		if len(all) > 0 {
			own = own[firstFrom(own, all[len(all)-1].At.Add(1)):]
		}
		// Appending does not modify the slices that earlier callers hold.
		k.past[service] = append(all, own...)
		return slices.Clip(k.past[service])
	}
}

// earlier returns the previous leader's frames of a service, continued by the
// parts that the hosts recalled.
func (k *Collector) earlier(service string, p autoscale.Policy) []autoscale.Frame {
	every := p.SampleEvery
	inherited := k.inherited[service]
	var from time.Time
	if n := len(inherited); n > 0 {
		from = inherited[n-1].At.Add(every / 2)
	}
	var parts [][]autoscale.Frame
	for _, host := range slices.Sorted(maps.Keys(k.parts)) {
		if part := k.parts[host][service]; len(part) > 0 {
			parts = append(parts, part[firstFrom(part, from.Add(-every)):])
		}
	}
	merged := autoscale.Merge(every, parts...)
	if len(parts) > 1 && len(merged) > 0 && len(inherited) == 0 {
		// Some hosts may have cut their parts one frame later than others.
		merged = merged[1:]
	}
	all := slices.Concat(inherited, merged[firstFrom(merged, from):])
	// Only a leader marks idle memory, so the hosts' parts lack it.
	var retention autoscale.Retention
	for n, f := range all {
		if retention.Mark(p, &f); n >= len(inherited) {
			all[n] = f
		}
	}
	return all
}

// firstFrom returns the index of the first frame that is not before at.
func firstFrom(frames []autoscale.Frame, at time.Time) int {
	n, _ := slices.BinarySearchFunc(frames, at, func(f autoscale.Frame, at time.Time) int { return f.At.Compare(at) })
	return n
}
