package sample

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

// Machine samples this host. Its CPU usage covers the time since the previous
// call.
type Machine struct {
	// ImageRoot returns the directory of Docker's images, whose file system then counts too. It may be nil.
	ImageRoot func(context.Context) string

	disk     string
	dataRoot func(context.Context) (string, error)

	mu   sync.Mutex
	last HostStats
	// root is the last result of dataRoot, obtained at rootAt.
	root   string
	rootAt time.Time
}

// NewMachine returns a Machine. It reports the fuller of two file systems: the
// one that holds disk, and the one that holds Docker's data directory, which
// dataRoot returns.
func NewMachine(disk string, dataRoot func(context.Context) (string, error)) *Machine {
	return &Machine{disk: disk, dataRoot: dataRoot}
}

// Measure takes a sample.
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
	if m.ImageRoot != nil {
		if err := h.takeFullerDisk(ctx, m.ImageRoot(ctx)); err != nil {
			return exchange.Machine{}, err
		}
	}
	before := m.last
	m.last = h
	return exchange.Machine{
		At: h.At, CPUs: h.CPUs, CPU: h.CPUSince(before),
		MemoryBytes: h.MemoryTotal, MemoryUsed: h.MemoryUsed,
		Load1: h.Load1, Load5: h.Load5, Load15: h.Load15,
		DiskBytes: h.DiskTotal, DiskUsed: h.DiskUsed, Inodes: h.inodes,
		Uptime:        uint64(h.Uptime.Seconds()),
		Network:       h.networkSince(before),
		Pressure:      h.pressureSince(before),
		ProcessMemory: h.ProcessMemory, ProcessCPU: h.ProcessCPU,
	}, nil
}

// rootEvery is the interval between queries for Docker's data directory, which
// are expensive because Docker runs other programs to respond.
const rootEvery = 10 * time.Minute

// engineDir returns Docker's last known data directory, or "" before the first
// response. It ignores errors: an unreachable Docker has its own check, and may
// have stopped because that disk is full.
func (m *Machine) engineDir(ctx context.Context, now time.Time) string {
	if now.Sub(m.rootAt) >= rootEvery {
		if root, err := m.dataRoot(ctx); err == nil {
			m.root = root
			m.rootAt = now
		}
	}
	return m.root
}

// takeFullerDisk replaces the disk values with those of path's file system if
// that is fuller. It ignores a path that this process cannot see, as with
// Docker in a virtual machine.
func (h *HostStats) takeFullerDisk(ctx context.Context, path string) error {
	var other HostStats
	switch err := other.readDisk(ctx, path); {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, fs.ErrPermission):
	case err != nil:
		return fmt.Errorf("measure the host's disk of %s: %w", path, err)
	case other.fullness() > h.fullness():
		h.DiskTotal = other.DiskTotal
		h.DiskUsed = other.DiskUsed
		h.inodes = other.inodes
	}
	return nil
}

// fullness returns the used fraction of the disk's space or of its inodes, whichever is higher.
func (h *HostStats) fullness() float64 {
	return max(float64(h.DiskUsed)/float64(max(1, h.DiskTotal)), h.inodes)
}
