package main

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A meter divides the CPU time that passes on a clock equally among the tests that are running.
type meter struct {
	// clock returns false if it cannot be read, such as without /proc or after its process has exited.
	clock func() (time.Duration, bool)

	mu      sync.Mutex
	last    time.Duration
	running map[*result]bool
}

func newMeter(clock func() (time.Duration, bool)) *meter {
	return &meter{clock: clock, running: map[*result]bool{}}
}

// set records whether a test is running from now on.
func (m *meter) set(r *result, running bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if now, ok := m.clock(); ok {
		for other := range m.running {
			other.cpu += (now - m.last) / time.Duration(len(m.running))
		}
		m.last = now
	}
	if running {
		m.running[r] = true
	} else {
		delete(m.running, r)
	}
}

// machineCPU returns the CPU time of the machine, which includes containers. It omits the user time of
// the processes with a low priority, which belong to CPU-bound stages.
func machineCPU() (time.Duration, bool) {
	const user, system, interrupts, softInterrupts = 1, 3, 6, 7
	return sumTicks("/proc/stat", user, system, interrupts, softInterrupts)
}

// processCPU returns the CPU time of a process and of the children that it has waited for.
func processCPU(pid int) (time.Duration, bool) {
	const user, system, childrenUser, childrenSystem = 13, 14, 15, 16
	return sumTicks(fmt.Sprintf("/proc/%d/stat", pid), user, system, childrenUser, childrenSystem)
}

// sumTicks adds fields of a file in /proc, which count hundredths of a second.
func sumTicks(file string, columns ...int) (sum time.Duration, ok bool) {
	data, err := os.ReadFile(file)
	fields := strings.Fields(string(data))
	if err != nil || len(fields) <= columns[len(columns)-1] {
		return 0, false
	}
	for _, column := range columns {
		ticks, err := strconv.Atoi(fields[column])
		if err != nil {
			return 0, false
		}
		sum += time.Duration(ticks) * 10 * time.Millisecond
	}
	return sum, true
}
