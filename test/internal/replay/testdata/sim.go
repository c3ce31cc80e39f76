package sim

import "runtime"

const exactReplay = true

func seedRuntime(seed uint64) { runtime.ReplaySeed(seed) }
