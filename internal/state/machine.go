package state

import (
	"slices"
	"strings"
	"time"
)

// LostMachineAfter is how long a pool host may be lost before its machine is deleted.
const LostMachineAfter = 10 * time.Minute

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
	// Requested is when the machine was decided on, Ordered is when the provider was called, Created is
	// when the machine was known to exist, and Joined is when the host registered. Each is zero until then.
	Requested time.Time `json:"requested"`
	Ordered   time.Time `json:"ordered,omitzero"`
	Created   time.Time `json:"created,omitzero"`
	Joined    time.Time `json:"joined,omitzero"`
	// JoinBy is the deadline for an ordered machine to join.
	JoinBy time.Time `json:"join_by,omitzero"`
	// Server is the ID of the Raft server that was admitted with the machine's token.
	Server string `json:"server,omitempty"`
	// Manual means that an operator is draining the machine, so the planner must not resume it.
	Manual bool `json:"manual,omitempty"`
	// Orphan means that the machine was found at the provider. Its times are those of the discovery.
	Orphan bool `json:"orphan,omitempty"`
	// Rehearsal means that the machine gets no instances, and is deleted once it has been checked.
	Rehearsal bool `json:"rehearsal,omitempty"`

	// Spare means that the machine was requested in excess of the budget.
	Spare bool `json:"spare,omitempty"`
	// Broken means that the machine is draining because it cannot run instances.
	Broken bool `json:"broken,omitempty"`
	// Checked is the last check that the machine has passed. Keep means that it remains after its
	// rehearsal, until KeptUntil.
	Checked   MachineCheck `json:"checked,omitempty"`
	Keep      bool         `json:"keep,omitempty"`
	KeptUntil time.Time    `json:"kept_until,omitzero"`
}

// PoolStatus holds what the host pool has learned and used.
type PoolStatus struct {
	// CPUs, Memory and Platform describe the pool host that joined last, and Boot is the time from its
	// order until it joined. All are zero until the first machine has joined.
	CPUs     float64       `json:"cpus,omitempty"`
	Memory   int64         `json:"memory,omitempty"`
	Platform string        `json:"platform,omitempty"`
	Boot     time.Duration `json:"boot,omitempty"`
	// Billed is the total billed time of the deleted machines.
	Billed time.Duration `json:"billed,omitempty"`
	// Failures counts the consecutive attempts in which a machine was not created or did not join, and
	// JoinFailures counts only the latter. The last attempt failed at FailedAt. No machine is requested before Retry.
	Failures     int       `json:"failures,omitempty"`
	JoinFailures int       `json:"join_failures,omitempty"`
	FailedAt     time.Time `json:"failed_at,omitzero"`
	Retry        time.Time `json:"retry,omitzero"`
	// Losses counts the recent attempts whose machines broke early in their first billing period, or
	// appeared only after they were given up. The last one was counted at LostAt.
	Losses int       `json:"losses,omitempty"`
	LostAt time.Time `json:"lost_at,omitzero"`
	// Error is the reason for the last failure, and ErrorSince is when the failures started.
	Error      string    `json:"error,omitempty"`
	ErrorSince time.Time `json:"error_since,omitzero"`
	// ProviderError is the reason that machines cannot be listed, ordered or deleted.
	ProviderError      string    `json:"provider_error,omitempty"`
	ProviderErrorSince time.Time `json:"provider_error_since,omitzero"`
	// Serial is the number in the name of the newest machine.
	Serial int64 `json:"serial,omitempty"`
	// Revision is the last revision with a pool, while the machines of a removed pool are being deleted.
	Revision uint64 `json:"revision,omitempty"`
	// Fingerprints maps the Raft server ID of a permanent host to the fingerprint of its hardware.
	Fingerprints map[string]string `json:"fingerprints,omitempty"`
	// Copied is a host whose state directory has appeared on other hardware. The original may still
	// use the machines, so none is created or deleted until ReconcileBackups.
	Copied string `json:"copied,omitempty"`

	// ID tells this pool from that of a cluster which was cloned before either had a pool. It is empty
	// if the pool is older than the format.
	ID string `json:"id,omitempty"`
	// Paid holds the end of the paid period of each deleted machine, and Spares holds the time at which each
	// used spare request is available again. Both may include past times.
	Paid   []time.Time `json:"paid,omitempty"`
	Spares []time.Time `json:"spares,omitempty"`
	// SizedAt is when CPUs and Memory were recorded, and SizeRepeats counts the machines before that with the same size.
	SizedAt     time.Time `json:"sized_at,omitzero"`
	SizeRepeats int       `json:"size_repeats,omitempty"`
	// TokenRevision is the revision with the newest provider token, if a rollback has replaced that token.
	TokenRevision uint64 `json:"token_revision,omitempty"`
}

// Owner returns the name under which the pool of a cluster marks its machines.
func (p PoolStatus) Owner(cluster string) string {
	if p.ID == "" {
		return cluster
	}
	return cluster + "-" + p.ID
}

// Owns reports whether the pool of a cluster could have generated a machine name.
func (p PoolStatus) Owns(cluster, name string) bool {
	serial, ok := strings.CutPrefix(name, "pool-"+p.Owner(cluster)+"-")
	// A time in milliseconds has eight digits in base 36, and nine after the year 2059.
	validLength := len(serial) == 8 || len(serial) == 9
	return ok && validLength && isBase36(serial)
}

func isBase36(s string) bool { return strings.Trim(s, "0123456789abcdefghijklmnopqrstuvwxyz") == "" }

func (p *PoolStatus) clearFailures() {
	p.Failures = 0
	p.JoinFailures = 0
	p.Error = ""
	p.FailedAt = time.Time{}
	p.Retry = time.Time{}
	p.ErrorSince = time.Time{}
}

// InPool reports whether a host name belongs to a machine of the host pool.
func (c Cluster) InPool(host string) bool {
	_, ok := c.Machines.Get(host)
	return ok
}

// PermanentHosts returns the hosts that are not in the pool, sorted by name.
func (c Cluster) PermanentHosts() []Host {
	return slices.DeleteFunc(slices.Collect(c.Hosts.Values()), func(h Host) bool { return c.InPool(h.Name) })
}

// MachinePrefix returns the prefix of the names of the current pool's machines.
func (c Cluster) MachinePrefix() string { return "pool-" + c.Pool.Owner(c.ID) + "-" }

// OwnsMachine reports whether this cluster could have generated a machine name in any of its pools. The
// machine may belong to a clone, so only PoolStatus.Owns justifies a deletion.
func (c Cluster) OwnsMachine(name string) bool {
	id, _, _ := strings.Cut(strings.TrimPrefix(name, "pool-"+c.ID+"-"), "-")
	if len(id) != poolIDLength || !isBase36(id) {
		id = ""
	}
	return PoolStatus{ID: id}.Owns(c.ID, name)
}

// MayShareMachines reports whether there is evidence of another copy of the state. A machine that
// seems lost or orphaned may then be serving that copy.
func (c Cluster) MayShareMachines() bool { return c.Pool.Copied != "" || c.Unreconciled() }

// MachineDrained reports whether a machine is draining and no longer runs an instance.
func (c Cluster) MachineDrained(m Machine) bool {
	runs := func(i Instance) bool { return i.Phase != Done && i.Phase != Failed }
	return m.Phase == MachineDraining && !slices.ContainsFunc(c.OnHost(m.Name), runs)
}

// PoolBilled returns the billed time of all machines, including the deleted machines.
func (c Cluster) PoolBilled(now time.Time) time.Duration {
	total := c.Pool.Billed
	for m := range c.Machines.Values() {
		total += c.billed(m, now)
	}
	return total
}

// billed returns the age of a machine, rounded up to the billing period.
func (c Cluster) billed(m Machine, now time.Time) time.Duration {
	if m.Created.IsZero() || m.Ordered.IsZero() {
		return 0
	}
	age := max(0, now.Sub(m.Ordered))
	if p := c.PoolSpec().HostPool; p != nil && p.Billing > 0 {
		return (age + p.Billing - 1).Truncate(p.Billing)
	}
	return age
}

// NeedsPermanentHost reports whether a service or one of its sidecars uses storage on its host. A
// service with a single instance may: the volumes that its image declares are its data.
func (c Cluster) NeedsPermanentHost(s Service) bool {
	c = c.For(s.Name)
	if s.Global || c.Spec.Services[s.SidecarOf()].Global {
		return s.HasHome()
	}
	// A directory that the permanent hosts share, as over NFS, is not mounted on a new machine.
	onHost := func(m Mount) bool {
		return m.Source != "" && m.Type != "tmpfs" && m.Copy == FileCopy{} && !c.Spec.isNetworkVolume(m) && !IsSystemPath(m)
	}
	usesStorage := func(def Service) bool {
		return def.HasHome() || def.Backup != nil || def.Database != nil || slices.ContainsFunc(def.Container.Mounts, onHost)
	}
	scale, _ := c.Scales.Get(s.Name)
	single := !s.Once() && s.Autoscale == nil && s.SidecarOf() == "" && max(s.Replicas, scale.Desired) <= 1
	return single || usesStorage(s) || slices.ContainsFunc(c.Spec.Sidecars(s.Name), usesStorage)
}

// permanentHost returns a host that may store data.
func (ch *change) permanentHost(name string) (Host, error) {
	if ch.InPool(name) {
		return Host{}, refuse("host %s belongs to the host pool and cannot store data; choose a permanent host", name)
	}
	return ch.host(name)
}
