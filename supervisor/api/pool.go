package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Pool is the status of the host pool.
type Pool struct {
	Min int `json:"min"`
	Max int `json:"max"`
	// Removed means that the compose file no longer has the pool, whose machines are being deleted.
	Removed  bool          `json:"removed,omitempty"`
	Machines []PoolMachine `json:"machines"`
	// HostHours is the time of all machines so far, each rounded up to the billing period.
	HostHours float64 `json:"host_hours"`
	// CPUs, Memory and BootSeconds describe the machine that joined last.
	CPUs        float64 `json:"cpus,omitempty"`
	Memory      int64   `json:"memory_bytes,omitempty"`
	BootSeconds float64 `json:"boot_seconds,omitempty"`
	// Sentence explains the number of machines. Decision is omitted until the leader has made one.
	Sentence string             `json:"sentence"`
	Decision *plan.PoolDecision `json:"decision,omitempty"`
}

// PoolMachine is a machine of the host pool. While it is joined or draining, it is also a host
// with the same name.
type PoolMachine struct {
	Name string `json:"name"`
	// Phase is "requested", "joined", "draining" or "deleting". PhaseAt is its start, and Reason explains it.
	Phase     state.MachinePhase `json:"phase"`
	PhaseAt   time.Time          `json:"phase_at"`
	Reason    string             `json:"reason,omitempty"`
	Requested time.Time          `json:"requested"`
}

// PoolRehearsal is the response to POST /v1/hosts/rehearse. The machine's events after LastEvent
// report the progress.
type PoolRehearsal struct {
	Machine   string `json:"machine"`
	LastEvent uint64 `json:"last_event"`
	// LastCheck is the check that completes the rehearsal. It is omitted if a host is too old for checks.
	LastCheck state.MachineCheck `json:"last_check,omitempty"`
}
