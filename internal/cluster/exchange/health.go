package exchange

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Raft is this host's Raft status.
type Raft struct {
	IsLeader bool   `json:"is_leader"`
	Leader   string `json:"leader"`
	Term     uint64 `json:"term"`
	Commit   uint64 `json:"commit_index"`
	Applied  uint64 `json:"applied_index"`
}

// Machine is the host's resource usage.
type Machine struct {
	At          time.Time `json:"at"`
	CPUs        float64   `json:"cpus"`
	CPU         float64   `json:"cpu"`
	MemoryBytes uint64    `json:"memory_bytes"`
	MemoryUsed  uint64    `json:"memory_used_bytes"`
	Load1       float64   `json:"load1"`
	Load5       float64   `json:"load5"`
	Load15      float64   `json:"load15"`
	DiskBytes   uint64    `json:"disk_bytes"`
	DiskUsed    uint64    `json:"disk_used_bytes"`
	// Inodes is the used fraction of the disk's inodes, from 0 to 1.
	Inodes float64 `json:"disk_inodes,omitempty"`
	// Uptime is in seconds.
	Uptime  uint64  `json:"uptime_seconds"`
	Network Network `json:"network"`
	// Pressure is omitted if the kernel does not provide it.
	Pressure *Pressure `json:"pressure,omitempty"`
	// ProcessMemory is the daemon's resident memory in bytes, and ProcessCPU is
	// its CPU time in seconds since it started.
	ProcessMemory uint64  `json:"process_memory_bytes"`
	ProcessCPU    float64 `json:"process_cpu_seconds"`
}

// Network is a host's external traffic, excluding traffic between its own
// containers.
type Network struct {
	// ReceivedBytes and SentBytes are since boot, as are packets with errors.
	ReceivedBytes uint64 `json:"received_bytes"`
	SentBytes     uint64 `json:"sent_bytes"`
	ReceiveErrors uint64 `json:"receive_errors"`
	SendErrors    uint64 `json:"send_errors"`
	// Received and Sent are in bytes per second and Errors is in packets per
	// second, since the previous sample.
	Received float64 `json:"received_per_second"`
	Sent     float64 `json:"sent_per_second"`
	Errors   float64 `json:"errors_per_second"`
}

// Pressure is the kernel's pressure stall information, which measures time
// spent waiting for a resource.
type Pressure struct {
	CPU    Wait `json:"cpu"`
	Memory Wait `json:"memory"`
	IO     Wait `json:"io"`
}

// Wait is the time during which at least one process was waiting.
type Wait struct {
	// Seconds is the total since boot.
	Seconds float64 `json:"seconds"`
	// Share is the fraction of time spent waiting since the previous sample,
	// from 0 to 1.
	Share float64 `json:"share"`
}

// Use returns the host's utilization.
func (m Machine) Use() problems.Use {
	u := problems.Use{CPU: m.CPU, Memory: share(m.MemoryUsed, m.MemoryBytes), Disk: max(share(m.DiskUsed, m.DiskBytes), m.Inodes)}
	if m.Pressure != nil {
		u.Waiting = m.Pressure.CPU.Share
	}
	return u
}

func share(part, whole uint64) float64 {
	if whole == 0 {
		return 0
	}
	return float64(part) / float64(whole)
}

// Health states, from best to worst.
const (
	Healthy   = "healthy"
	Degraded  = "degraded"
	Unhealthy = "unhealthy"
)

// HealthReport is the result of checking everything that this host depends on.
type HealthReport struct {
	At time.Time `json:"at"`
	// Overall is the worst status of any component.
	Overall    string      `json:"overall"`
	Components []Component `json:"components"`
}

// Component is one part of a health report: "system", "engine", "nginx",
// "raft", "database:<name>".
type Component struct {
	Name   string `json:"name"`
	Status string `json:"status"`
	// Detail is a short summary with metrics, or a description of the problem.
	Detail string `json:"detail"`
	// Milliseconds is how long the check took.
	Milliseconds float64 `json:"milliseconds"`
}

// Receiver is the delivery status of a notification receiver.
type Receiver struct {
	Name string             `json:"name"`
	Type state.ReceiverType `json:"type"`
	// Sent and Failed count messages since the daemon started.
	Sent     int       `json:"sent"`
	Failed   int       `json:"failed"`
	LastSent time.Time `json:"last_sent,omitzero"`
	// FailingSince is the time of the first consecutive failure, and Error is
	// the latest error. Both are zero while delivery succeeds.
	FailingSince time.Time `json:"failing_since,omitzero"`
	Error        string    `json:"error,omitempty"`
}
