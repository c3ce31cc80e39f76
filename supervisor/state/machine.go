package state

import "time"

// MachinePhase is the stage of a machine's life cycle. A phase is committed before the provider
// is called, so that a later leader can continue.
type MachinePhase string

// The phases of a machine.
const (
	// MachineRequested means that the machine is being created or is booting.
	MachineRequested MachinePhase = "requested"
	// MachineJoined means that the machine is a host of the cluster.
	MachineJoined MachinePhase = "joined"
	// MachineDraining means that the machine's instances are moving to other hosts.
	MachineDraining MachinePhase = "draining"
	// MachineDeleting means that the machine is no longer a host, but may still exist at the provider.
	MachineDeleting MachinePhase = "deleting"
)

// Machine is a server that the host pool has ordered from its provider.
type Machine struct {
	// Name is the machine's name at the provider and as a host. It is never reused.
	Name  string       `json:"name"`
	Phase MachinePhase `json:"phase"`
	// PhaseAt is the start of the phase, and Reason explains the phase.
	PhaseAt time.Time `json:"phase_at"`
	Reason  string    `json:"reason,omitempty"`
	// Requested is when the machine was ordered, Created is when the provider confirmed the order,
	// and Joined is when the host registered. The last two are zero until then.
	Requested time.Time `json:"requested"`
	Created   time.Time `json:"created,omitzero"`
	Joined    time.Time `json:"joined,omitzero"`
	// Rehearsal means that the machine is deleted as soon as it has joined.
	Rehearsal bool `json:"rehearsal,omitempty"`
}

// PoolStatus holds what the host pool has learned and used.
type PoolStatus struct {
	// CPUs, Memory and Platform describe a pool host, and Boot is the time from its request until
	// it joins. All are zero until the first machine has joined.
	CPUs     float64       `json:"cpus,omitempty"`
	Memory   int64         `json:"memory,omitempty"`
	Platform string        `json:"platform,omitempty"`
	Boot     time.Duration `json:"boot,omitempty"`
	// Billed is the total billed time of the deleted machines.
	Billed time.Duration `json:"billed,omitempty"`
	// Failures counts the consecutive machines that were not created or did not join. No machine
	// is requested before Retry.
	Failures int       `json:"failures,omitempty"`
	Retry    time.Time `json:"retry,omitzero"`
	// Error is the reason for the last failure, and ErrorSince is when the failures started.
	Error      string    `json:"error,omitempty"`
	ErrorSince time.Time `json:"error_since,omitzero"`
}

// InPool reports whether a host name belongs to a machine of the host pool.
func (c Cluster) InPool(host string) bool {
	_, ok := c.Machines.Get(host)
	return ok
}
