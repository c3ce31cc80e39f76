package sample

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/supervisord/supervisord/supervisor/exchange"
)

// Machine measures this machine; its CPU share is that since the call before.
type Machine struct {
	disk     string
	dataRoot func(context.Context) (string, error)

	mu   sync.Mutex
	last HostStats
	// root is what dataRoot last returned, at rootAt.
	root   string
	rootAt time.Time
}

// NewMachine makes a Machine. It reports the fuller of two file systems: that of the path
// disk, and that of the container engine's directory, which dataRoot returns.
func NewMachine(disk string, dataRoot func(context.Context) (string, error)) *Machine {
	return &Machine{disk: disk, dataRoot: dataRoot}
}

// Measure measures now.
func (m *Machine) Measure(ctx context.Context) (exchange.Machine, error) {
	h, err := Host(ctx, m.disk)
	if err != nil {
		return exchange.Machine{}, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := h.takeFullerDisk(ctx, m.engineDir(ctx, h.At)); err != nil {
		return exchange.Machine{}, err
	}
	before := m.last
	m.last = h
	return exchange.Machine{
		At: h.At, CPUs: h.CPUs, CPU: h.CPUSince(before),
		MemoryBytes: h.MemoryTotal, MemoryUsed: h.MemoryUsed,
		Load1: h.Load1, Load5: h.Load5, Load15: h.Load15,
		DiskBytes: h.DiskTotal, DiskUsed: h.DiskUsed,
		Uptime:        uint64(h.Uptime.Seconds()),
		Network:       h.networkSince(before),
		Pressure:      h.pressureSince(before),
		ProcessMemory: h.ProcessMemory, ProcessCPU: h.ProcessCPU,
	}, nil
}

// rootEvery is how often the engine is asked for its directory: it runs programs to answer.
const rootEvery = 10 * time.Minute

// engineDir is the engine's directory as last known; "" before its first answer. An engine
// that does not answer is reported by its own check, and may have stopped for a full disk.
func (m *Machine) engineDir(ctx context.Context, now time.Time) string {
	if now.Sub(m.rootAt) >= rootEvery {
		if root, err := m.dataRoot(ctx); err == nil {
			m.root, m.rootAt = root, now
		}
	}
	return m.root
}

// takeFullerDisk replaces the disk by the file system of a path, if that is fuller. It
// tolerates a path that this process cannot see, such as that of an engine in a virtual machine.
func (h *HostStats) takeFullerDisk(ctx context.Context, path string) error {
	var other HostStats
	switch err := other.readDisk(ctx, path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
	case err != nil:
		return fmt.Errorf("measure the host's disk of %s: %w", path, err)
	case float64(other.DiskUsed)*float64(h.DiskTotal) > float64(h.DiskUsed)*float64(other.DiskTotal):
		h.DiskTotal, h.DiskUsed = other.DiskTotal, other.DiskUsed
	}
	return nil
}
