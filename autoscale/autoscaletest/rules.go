package autoscaletest

import (
	"math"
	"slices"
	"time"
)

// Rule says how many instances a service should have.
type Rule interface {
	// Every is the time between two looks.
	Every() time.Duration
	Count(Look) int
}

// HPA is the Horizontal Pod Autoscaler of Kubernetes with its defaults: every 15 s it
// wants ceil(ready × CPU / Target), unless that is within a tenth of what there is. It at
// most doubles the count or adds 4, and shrinks to the highest wish of 5 minutes.
type HPA struct {
	// Target is the use of CPU that it aims at.
	Target float64
	// Pace divides its times, for a load that is played faster; 0 is 1.
	Pace float64

	busy   float64
	looks  int
	synced time.Duration
	wishes []wish
}

type wish struct {
	at    time.Duration
	count int
}

const (
	hpaSync      = 15 * time.Second
	hpaStabilize = 5 * time.Minute
	hpaTolerance = .1
)

// Every implements Rule: use is measured more often than it decides.
func (h *HPA) Every() time.Duration { return h.scaled(time.Second) }

func (h *HPA) scaled(d time.Duration) time.Duration {
	if h.Pace == 0 {
		return d
	}
	return time.Duration(float64(d) / h.Pace)
}

// Count implements Rule.
func (h *HPA) Count(l Look) int {
	h.busy += l.Busy
	h.looks++
	if l.At-h.synced < h.scaled(hpaSync) {
		return l.Desired
	}
	ready := float64(max(1, l.Ready))
	ratio := h.busy / float64(h.looks) / ready / h.Target
	h.busy, h.looks, h.synced = 0, 0, l.At
	want := l.Desired
	if math.Abs(ratio-1) > hpaTolerance {
		want = max(1, int(math.Ceil(ready*ratio-1e-9)))
	}
	h.wishes = slices.DeleteFunc(h.wishes, func(w wish) bool { return w.at <= l.At-h.scaled(hpaStabilize) })
	h.wishes = append(h.wishes, wish{l.At, want})
	if want > l.Desired {
		return min(want, max(2*l.Desired, l.Desired+4))
	}
	for _, w := range h.wishes {
		want = max(want, w.count)
	}
	return min(l.Desired, want)
}

// KPA is the autoscaler of Knative with its defaults: every 2 s it wants 70 % of what an
// instance can have in work by the mean of a minute, or of 6 s while that asks for twice
// as many, and it does not shrink for a minute after that.
type KPA struct {
	work     []float64
	panicked time.Duration
	panics   bool
	most     int
}

const (
	kpaTarget = .7
	kpaStable = 60 // looks
	kpaPanic  = 6
)

// Every implements Rule.
func (*KPA) Every() time.Duration { return time.Second }

// Count implements Rule.
func (k *KPA) Count(l Look) int {
	k.work = append(k.work, l.Busy+l.Waiting/PerInstance)
	k.work = k.work[max(0, len(k.work)-kpaStable):]
	if int(l.At/time.Second)%2 != 0 {
		return l.Desired
	}
	wants := func(work []float64) int {
		sum := 0.
		for _, w := range work {
			sum += w
		}
		return max(1, int(math.Ceil(sum/float64(len(work))/kpaTarget-1e-9)))
	}
	ready := max(1, l.Ready)
	stable, now := max(wants(k.work), ready/2), wants(k.work[max(0, len(k.work)-kpaPanic):])
	if now >= 2*ready {
		k.panics, k.panicked = true, l.At
	}
	if k.panics && l.At-k.panicked < kpaStable*time.Second {
		k.most = max(k.most, now, l.Desired)
		return k.most
	}
	k.panics, k.most = false, 0
	return stable
}

// Thresholds is the rule of most scripts: one instance more after two looks above 70 % of
// CPU, one fewer after ten below 30 %.
type Thresholds struct{ above, below int }

// Every implements Rule.
func (*Thresholds) Every() time.Duration { return 5 * time.Second }

// Count implements Rule.
func (t *Thresholds) Count(l Look) int {
	switch use := l.Busy / float64(max(1, l.Ready)); {
	case use > .7:
		*t = Thresholds{above: t.above + 1}
		if t.above%2 == 0 {
			return l.Desired + 1
		}
	case use < .3:
		*t = Thresholds{below: t.below + 1}
		if t.below%10 == 0 {
			return l.Desired - 1
		}
	default:
		*t = Thresholds{}
	}
	return l.Desired
}

// Optimum has at each moment the fewest instances that carry the load until others could
// serve.
type Optimum struct{ Trial Trial }

// Every implements Rule.
func (Optimum) Every() time.Duration { return step }

// Count implements Rule.
func (o Optimum) Count(l Look) int {
	most, until := 0., l.At+o.Trial.TimeToServe+step
	for n := int(l.At / time.Second); n <= int(math.Ceil(until.Seconds())); n++ {
		load := o.Trial.Load[min(n, len(o.Trial.Load)-1)]
		if o.Trial.Cost != nil {
			load *= o.Trial.Cost(time.Duration(n) * time.Second)
		}
		most = max(most, load)
	}
	return needed(most)
}
