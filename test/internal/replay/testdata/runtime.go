package runtime

import (
	"internal/runtime/atomic"
	"internal/runtime/maps"
	_ "unsafe" // for go:linkname
)

var (
	replayOn    bool
	replayState uint64
	// replayChannels counts the channels that have been created.
	replayChannels atomic.Uintptr
)

// ReplaySeed restarts the sequence from which a bubble draws. GOMAXPROCS must be 1, and the
// collector must be off. The first call disables preemption permanently.
func ReplaySeed(seed uint64) {
	replayOn = true
	replayState = replayMix(seed + 1)
	replayNext()
}

// replayMix is the output function of SplitMix64.
//
//go:nosplit
func replayMix(z uint64) uint64 {
	z *= 0x9e3779b97f4a7c15
	z = (z ^ z>>30) * 0xbf58476d1ce4e5b9
	z = (z ^ z>>27) * 0x94d049bb133111eb
	return z ^ z>>31
}

// replayNext advances the sequence. Maps reuse the last value instead of drawing, because only
// the first run of a process fills the caches.
func replayNext() uint64 {
	replayState++
	maps.ReplayOffset = replayMix(replayState)
	return maps.ReplayOffset
}

//go:linkname replayRand
func replayRand() uint64 {
	if getg().bubble == nil {
		return replayUnseeded()
	}
	return replayNext()
}

//go:linkname replayUnseeded
func replayUnseeded() uint64 { return bootstrapRand() }

// replayShuffle swaps gp with a random runnable goroutine of the bubble, and returns the
// goroutine to append to the run queue.
func replayShuffle(pp *p, gp *g) *g {
	if gp.bubble == nil {
		return gp
	}
	var target *guintptr
	candidates := uint64(1)
	for i := pp.runqhead; i != pp.runqtail; i++ {
		slot := &pp.runq[i%uint32(len(pp.runq))]
		if slot.ptr().bubble == nil {
			continue
		}
		candidates++
		if replayNext()%candidates == 0 {
			target = slot
		}
	}
	if target == nil {
		return gp
	}
	other := target.ptr()
	target.set(gp)
	return other
}

// replayCollect collects garbage if enough has accumulated. All goroutines of root's bubble are blocked.
func replayCollect(root *g) {
	if gcController.heapLive.Load() < 2*gcController.heapMarked+(128<<20) {
		return
	}
	bubble := root.bubble
	root.bubble = nil
	GC()
	root.bubble = bubble
}
