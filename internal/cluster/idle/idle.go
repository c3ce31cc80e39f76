// Package idle runs an idle daemon on one processor. With more, Go's runtime wakes a second
// thread for every heartbeat and timer, which is a fifth of what the daemon uses at rest.
//
// It never does so while the cluster changes, the daemon has work or the host is busy: a single
// thread that waits for a core would delay heartbeats.
package idle

import (
	"context"
	"runtime"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
)

const (
	// idleAfter is the period of inactivity after which the daemon is idle.
	idleAfter = 15 * time.Second
	// busyDaemon is in cores, and busyHost is a fraction of all cores.
	busyDaemon, busyHost = 0.1, 0.5
)

// Watcher reports when the daemon becomes idle or active.
type Watcher struct {
	Cluster follow.Cluster
	// Machine returns this host's latest resource usage.
	Machine func() exchange.Machine
	// Set is called on each change. In production it is [Process.Set].
	Set func(idle bool)
}

// Run watches until ctx is canceled, and then marks the daemon as not idle.
func (w Watcher) Run(ctx context.Context) error {
	idle := false
	active := time.Now()
	before := w.Machine()
	set := func(now bool) {
		if now != idle {
			idle = now
			w.Set(idle)
		}
	}
	defer set(false)
	_, changed := w.Cluster.Current()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			_, changed = w.Cluster.Current()
			active = time.Now()
		case <-ctxtime.NextTick(time.Second):
			m := w.Machine()
			if busy(before, m, time.Now()) {
				active = time.Now()
			}
			before = m
		}
		set(time.Since(active) >= idleAfter)
	}
}

// busy reports whether the host or the daemon was busy between two samples. A
// host without a recent sample counts as busy.
func busy(before, m exchange.Machine, now time.Time) bool {
	return now.Sub(m.At) > idleAfter || m.CPU >= busyHost || m.ProcessCPU-before.ProcessCPU > busyDaemon*m.At.Sub(before.At).Seconds()
}

// Process applies the idle state to the current process.
type Process struct {
	// FixedProcessors is set if the operator has chosen the number of
	// processors.
	FixedProcessors bool
}

// Set limits the process to one processor while it is idle, and restores the runtime's
// default otherwise.
func (p Process) Set(idle bool) {
	switch {
	case p.FixedProcessors:
	case idle:
		runtime.GOMAXPROCS(1)
	default:
		runtime.SetDefaultGOMAXPROCS()
	}
}
