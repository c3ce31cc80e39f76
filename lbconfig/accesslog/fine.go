package accesslog

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"
)

// Parts is the number of parts into which [Fine] divides a bucket. The upper bound of a
// part is 4.4% above its lower bound.
const Parts = 8

// Fine locates attempts within their buckets, which are too wide for an accurate
// percentile. It may cover fewer attempts than the buckets do, because earlier versions
// neither report nor store it. The first and last buckets are not divided.
//
// Each element is a count shifted left by slotBits, plus the index of its part among the
// parts of all buckets. The elements are ordered by that index.
type Fine []uint64

const (
	slotBits = 9
	slotMask = 1<<slotBits - 1
)

// Add counts attempts in a part of a bucket. It changes f in place.
func (f *Fine) Add(bucket, part int, count uint64) {
	if bucket <= 0 || bucket >= buckets-1 || part < 0 || part >= Parts || count == 0 {
		return
	}
	slot := uint64(bucket*Parts + part)
	if at, found := f.find(slot); found {
		(*f)[at] += count << slotBits
	} else {
		*f = slices.Insert(*f, at, count<<slotBits|slot)
	}
}

// Absorb adds the counts of o to f in place.
func (f *Fine) Absorb(o Fine) {
	for _, e := range o {
		slot := int(e & slotMask)
		f.Add(slot/Parts, slot%Parts, e>>slotBits)
	}
}

// Of yields the index and count of each part of a bucket that has attempts, in order.
func (f Fine) Of(bucket int) iter.Seq2[int, uint64] {
	return func(yield func(int, uint64) bool) {
		at, _ := f.find(uint64(bucket * Parts))
		for _, e := range f[at:] {
			if slot := int(e & slotMask); slot/Parts != bucket || !yield(slot%Parts, e>>slotBits) {
				return
			}
		}
	}
}

func (f Fine) find(slot uint64) (at int, found bool) {
	return slices.BinarySearchFunc(f, slot, func(e, slot uint64) int { return cmp.Compare(e&slotMask, slot) })
}

// locate returns the bucket and the part that contain d.
func locate(d time.Duration) (bucket, part int) {
	if d <= time.Millisecond {
		return 0, 0
	}
	// Round down slightly, so that a bound falls in its own bucket.
	slot := int(math.Ceil(2*Parts*math.Log2(float64(d)/float64(time.Millisecond))-1e-8)) + Parts - 1
	return min(slot/Parts, buckets-1), slot % Parts
}

// span is a range of durations in nanoseconds, with the number of attempts in it.
type span struct{ from, to, count float64 }

// spans divides bucket n, which must not be the last one, into its parts. Attempts that
// c.Fine does not cover are spread evenly over the bucket.
func (c Counts) spans(n int) (all [Parts]span) {
	from := 0.0
	to := float64(Bound(n))
	if n > 0 {
		from = float64(Bound(n - 1))
	}
	rest := c.Buckets[n]
	for part, count := range c.Fine.Of(n) {
		count = min(count, rest)
		all[part].count += float64(count)
		rest -= count
	}
	edge := from
	for part := range all {
		s := &all[part]
		s.from = edge
		s.to = to * math.Pow(math.Sqrt2, float64(part+1-Parts)/Parts)
		s.count += float64(rest) * (s.to - s.from) / (to - from)
		edge = s.to
	}
	return all
}

// within returns the duration of the attempt with the given rank in bucket n.
func (c Counts) within(n int, rank float64) time.Duration {
	var last span
	for _, s := range c.spans(n) {
		if s.count == 0 {
			continue
		}
		if rank <= s.count {
			return time.Duration(math.Round(s.from + max(0, rank)/s.count*(s.to-s.from)))
		}
		rank = rank - s.count
		last = s
	}
	return time.Duration(math.Round(last.to))
}

// Seconds estimates the total duration of the attempts in the buckets, except those in the
// last bucket, which has no upper bound.
func (c Counts) Seconds() (sum float64) {
	for n, k := range c.Buckets[:min(len(c.Buckets), buckets-1)] {
		if k == 0 {
			continue
		}
		for _, s := range c.spans(n) {
			sum += s.count * (s.from + s.to) / 2 / float64(time.Second)
		}
	}
	return sum
}
