package sim

// The overlay of test/internal/replay replaces this file.

// exactReplay reports whether seedRuntime determines the order of goroutines.
const exactReplay = false

func seedRuntime(uint64) {}
