package replay

// A patch replaces the only occurrence of anchor in a file of the standard library.
type patch struct{ file, anchor, replacement string }

// after returns a patch that adds code to the line that ends with anchor, so line numbers stay valid.
func after(file, anchor, code string) patch {
	return patch{file, anchor + "\n", anchor + code + "\n"}
}

func patches() []patch {
	return []patch{
		// Hashes are constant, so a map that an earlier run has cached has the same layout.
		// The seed selects where an iteration starts.
		after("runtime/rand.go", "func rand() uint64 {", "return replayMix(1)"),
		{"internal/runtime/maps/runtime_alg.go", "key[i] = bootstrapRand()", "key[i] = uint64(i+1) * 0x9e3779b97f4a7c15"},
		{"internal/runtime/maps/runtime_alg.go", "uintptr(bootstrapRand())", "uintptr(uint64(i+1) * 0x9e3779b97f4a7c15)"},
		{"internal/runtime/maps/table.go", "type Iter struct {", "var ReplayOffset uint64; type Iter struct {"},
		{"internal/runtime/maps/table.go", "it.entryOffset = rand()", "it.entryOffset = ReplayOffset >> 32"},
		{"internal/runtime/maps/table.go", "it.dirOffset = rand()", "it.dirOffset = ReplayOffset >> 48"},

		// The seed orders select cases, simultaneous timers and runnable goroutines.
		{"runtime/select.go", "cheaprandn(uint32(norder + 1))", "uint32(replayRand()) % uint32(norder+1)"},
		{"runtime/time.go", "t.rand = cheaprand()", "t.rand = uint32(replayNext())"},
		after("runtime/proc.go", "func runqput(pp *p, gp *g, next bool) {", "if replayOn { gp, next = replayShuffle(pp, gp), false }"),

		// A select starts its timers in the order of their channels, which must not depend on addresses.
		after("runtime/chan.go", "lock mutex", "; serial uintptr"),
		after("runtime/chan.go", "c.dataqsiz = uint(size)", "; c.serial = replayChannels.Add(1)"),
		after("runtime/select.go", "func (c *hchan) sortkey() uintptr {", "return c.serial"),

		// Goroutines outside the bubble would affect when the run queue overflows, and when the global queue is read.
		{"runtime/runtime2.go", "[256]guintptr", "[2048]guintptr"},
		{"runtime/proc.go", "[256]guintptr", "[2048]guintptr"},
		{"runtime/proc.go", "if pp.schedtick%61 == 0 &&", "if !replayOn && pp.schedtick%61 == 0 &&"},

		// Real time has no effect: nothing is preempted, no mutex starves, and the collector interrupts nothing.
		after("runtime/proc.go", "func retake(now int64) uint32 {", "if replayOn { return 0 }"),
		after("runtime/sema.go", "func internal_sync_nanotime() int64 {", "if replayOn { return 1 }"),
		after("runtime/synctest.go", "waitReasonSynctestRun, traceBlockSynctest, 0)", "; replayCollect(gp)"),

		// Once the collector is off, it stays off. Package tasks would turn it on while a task runs.
		{
			"runtime/debug/garbage.go", "func SetGCPercent(percent int) int {",
			"var replayOff bool; func SetGCPercent(percent int) int { if replayOff { return -1 }; replayOff = percent < 0",
		},

		// Raft draws its timeouts from math/rand. Temporary names must still differ between processes.
		{"math/rand/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"},
		{"math/rand/v2/rand.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayRand"},
		{"os/tempfile.go", "runtime_rand runtime.rand", "runtime_rand runtime.replayUnseeded"},

		// A context cancels its children in the order of their creation instead of their addresses.
		{"context/context.go", "children map[canceler]struct{}", "created int; children map[canceler]int"},
		{"context/context.go", "make(map[canceler]struct{})", "make(map[canceler]int)"},
		{"context/context.go", "p.children[child] = struct{}{}", "p.created++; p.children[child] = p.created"},
		{"context/context.go", "for child := range c.children {", "for _, child := range oldestFirst(c.children) {"},
	}
}
