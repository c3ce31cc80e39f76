package tasks

import (
	"runtime/debug"
	"sync"
)

// taskGCPercent is the GC percentage while a task runs. Tasks reuse most of
// their allocations, so the low value costs little time.
const taskGCPercent = 15

// frugal keeps the daemon's memory small while a task runs. A backup's buffers
// are as large as the rest of the heap, and by default the garbage collector
// lets the heap double.
type frugal struct {
	mu     sync.Mutex
	tasks  int
	before int
}

// begin registers a running task and returns a function that unregisters it.
func (f *frugal) begin() (end func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tasks++; f.tasks == 1 {
		f.before = debug.SetGCPercent(taskGCPercent)
		if f.before >= 0 && f.before < taskGCPercent {
			debug.SetGCPercent(f.before)
		}
	}
	return f.end
}

func (f *frugal) end() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tasks--; f.tasks == 0 {
		debug.SetGCPercent(f.before)
	}
}
