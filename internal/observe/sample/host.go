package sample

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/shirou/gopsutil/v3/cpu"
	"github.com/shirou/gopsutil/v3/disk"
	"github.com/shirou/gopsutil/v3/host"
	"github.com/shirou/gopsutil/v3/load"
	"github.com/shirou/gopsutil/v3/mem"
	"github.com/shirou/gopsutil/v3/net"
	"github.com/shirou/gopsutil/v3/process"
)

// HostStats is a sample of this host's resource usage. Memory, disk and traffic
// are in bytes.
type HostStats struct {
	At   time.Time
	CPUs float64
	// CPUBusy and CPUTotal are core-seconds since boot. CPUSince converts their
	// differences to a fraction.
	CPUBusy  float64
	CPUTotal float64
	// MemoryUsed is the total memory minus what the kernel reports as
	// available.
	MemoryTotal uint64
	MemoryUsed  uint64
	Load1       float64
	Load5       float64
	Load15      float64
	// DiskTotal and DiskUsed describe the file system that holds the requested
	// path. DiskTotal omits the blocks that are reserved for root.
	DiskTotal uint64
	DiskUsed  uint64
	// inodes is the used fraction of that file system's inodes.
	inodes float64
	Uptime time.Duration
	// Received and Sent are totals since boot on the external interfaces,
	// excluding loopback and container interfaces.
	Received uint64
	Sent     uint64
	// ReceiveErrors and SendErrors count packets.
	ReceiveErrors uint64
	SendErrors    uint64
	// Waited maps each resource to the time since boot during which at least
	// one process waited for it. It is nil if the kernel does not report that.
	Waited map[string]time.Duration
	// ProcessMemory is this process's resident memory, and ProcessCPU is its
	// CPU time in seconds.
	ProcessMemory uint64
	ProcessCPU    float64
}

// CPUSince returns the fraction of all cores in use since an earlier sample,
// from 0 to 1. If before is the zero value, it returns the mean since boot.
func (h HostStats) CPUSince(before HostStats) float64 {
	total := h.CPUTotal - before.CPUTotal
	if total <= 0 {
		return 0
	}
	return min(1, max(0, (h.CPUBusy-before.CPUBusy)/total))
}

// Host samples this host. The disk values are for the file system that holds
// path.
func Host(ctx context.Context, path string) (HostStats, error) {
	h := HostStats{At: time.Now()}
	for _, part := range []struct {
		what string
		read func(context.Context) error
	}{
		{"CPU", h.readCPU}, {"memory", h.readMemory}, {"load", h.readLoad},
		{"disk of " + path, func(ctx context.Context) error { return h.readDisk(ctx, path) }},
		{"uptime", h.readUptime}, {"network", h.readNetwork}, {"pressure", h.readPressure}, {"own process", h.readProcess},
	} {
		if err := part.read(ctx); err != nil {
			return HostStats{}, fmt.Errorf("measure the host's %s: %w", part.what, err)
		}
	}
	return h, nil
}

func (h *HostStats) readCPU(ctx context.Context) error {
	n, err := cpu.CountsWithContext(ctx, true)
	if err != nil {
		return err
	}
	times, err := cpu.TimesWithContext(ctx, false)
	if err != nil {
		return err
	}
	if len(times) != 1 {
		return fmt.Errorf("%d lines of totals", len(times))
	}
	// User and nice time already include guest time.
	t := times[0]
	h.CPUs = float64(n)
	h.CPUBusy = t.User + t.System + t.Nice + t.Irq + t.Softirq + t.Steal
	h.CPUTotal = h.CPUBusy + t.Idle + t.Iowait
	return nil
}

func (h *HostStats) readMemory(ctx context.Context) error {
	m, err := mem.VirtualMemoryWithContext(ctx)
	if err != nil {
		return err
	}
	h.MemoryTotal = m.Total
	h.MemoryUsed = m.Total - min(m.Available, m.Total)
	return nil
}

func (h *HostStats) readLoad(ctx context.Context) error {
	l, err := load.AvgWithContext(ctx)
	if err != nil {
		return err
	}
	h.Load1 = l.Load1
	h.Load5 = l.Load5
	h.Load15 = l.Load15
	return nil
}

func (h *HostStats) readDisk(ctx context.Context, path string) error {
	d, err := disk.UsageWithContext(ctx, path)
	if err != nil {
		return err
	}
	// A database does not run as root, so its disk is full when df says so.
	h.DiskTotal = d.Used + d.Free
	h.DiskUsed = d.Used
	if d.InodesFree <= d.InodesTotal {
		h.inodes = d.InodesUsedPercent / 100
	}
	return nil
}

func (h *HostStats) readUptime(ctx context.Context) error {
	seconds, err := host.UptimeWithContext(ctx)
	h.Uptime = time.Duration(seconds) * time.Second
	return err
}

// internalInterfaces lists the name prefixes of interfaces whose traffic stays on the host
// or is also counted on another interface.
var internalInterfaces = []string{"veth", "docker", "br-"}

func (h *HostStats) readNetwork(ctx context.Context) error {
	counters, err := net.IOCountersWithContext(ctx, true)
	if err != nil {
		return err
	}
next:
	for _, c := range counters {
		if c.Name == "lo" {
			continue
		}
		for _, prefix := range internalInterfaces {
			if strings.HasPrefix(c.Name, prefix) {
				continue next
			}
		}
		h.Received += c.BytesRecv
		h.Sent += c.BytesSent
		h.ReceiveErrors += c.Errin
		h.SendErrors += c.Errout
	}
	return nil
}

func (h *HostStats) readProcess(ctx context.Context) error {
	p, err := process.NewProcessWithContext(ctx, int32(os.Getpid()))
	if err != nil {
		return err
	}
	m, err := p.MemoryInfoWithContext(ctx)
	if err != nil {
		return err
	}
	t, err := p.TimesWithContext(ctx)
	if err != nil {
		return err
	}
	h.ProcessMemory = m.RSS
	h.ProcessCPU = t.User + t.System
	return nil
}
