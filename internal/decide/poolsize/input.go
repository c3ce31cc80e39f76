// Package poolsize decides how many machines the host pool should have, and which machine to drain. It is
// pure. The planner supplies the demand, and predicts placements through Input.Pack.
package poolsize

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// The thresholds, which package plan exports and documents.
const (
	AddAbove          = 0.75
	RemoveWithin      = 0.6
	DefaultPeakWindow = 10 * time.Minute
)

// IdleCores is the usage below which an instance is placed without regard to CPU.
const IdleCores = 0.02

// PeakWindow returns how long the load must have fit on the other hosts before a machine is removed.
func PeakWindow(spec state.HostPool) time.Duration {
	return cmp.Or(spec.RemoveAfter, DefaultPeakWindow)
}

// Input is the complete input of a Decision.
type Input struct {
	Now    time.Time
	Spec   state.HostPool
	Status state.PoolStatus
	// Serving, Booting and Draining are the usable machines. Total counts all machines.
	Serving, Booting, Draining []Machine
	Total                      int
	// Hosts counts the hosts that accept instances, including the permanent hosts and the booting machines.
	Hosts   int
	Demand  Demand
	History History
	// Jobs names the scheduled jobs that have finished a run within the peak window.
	Jobs []string
	// Unmeasured is a host whose samples are missing, and Broken is a machine without Docker. Each may be "".
	Unmeasured, Broken string
	// Waiting reports whether a job, canary or replacement has found no host.
	Deploying, Waiting bool
	// Edition changes whenever a project gets a revision.
	Edition uint64
	// Pack predicts the placement of a demand after a change of the hosts.
	Pack func(Change, Demand, Limit) Packing
}

// Machine is a machine with what it runs.
type Machine struct {
	state.Machine
	Host state.Host
	// Instances counts its replicas, and MoveTime is the time that they would take to move.
	Instances int
	MoveTime  time.Duration
	// Occupant is a service that a drain would interrupt, or "".
	Occupant string
}

// Change is a hypothetical change of the hosts that accept instances.
type Change struct {
	// Without and Resumed name serving and draining machines, and Added counts new machines.
	Without, Resumed []string
	Added            int
	// Unsized means that the new machines may be larger than the machine that joined last.
	Unsized bool
}

// Limit is a limit on the CPU utilization of hosts.
type Limit struct {
	Utilization float64
	// Stateless is the fraction of a host's CPU that stateless instances must use for the limit to apply.
	// Another host does not help a host that a database fills.
	Stateless float64
}

// LimitToAdd returns the limit above which a machine is added.
func LimitToAdd() Limit { return Limit{AddAbove, 0.1} }

func limitToRemove() Limit { return Limit{RemoveWithin, 0.05} }

// Packing is the outcome of a predicted placement.
type Packing struct {
	// CPUs is the capacity of the hosts.
	CPUs float64
	// Unplaced maps service name to the number of instances that fit nowhere.
	Unplaced map[string]int
	// Hot is a service whose hosts are above the limit, or "". Excess is the sum of the cores above the limit.
	Hot    string
	Excess float64
	// JobFits is the set of Input.Jobs that have room for a run.
	JobFits map[string]bool
}

func (p Packing) fits() bool { return p.Hot == "" && len(p.Unplaced) == 0 }

// shortOf returns a shortage of p that is smaller in a packing with more hosts. The reason is None if
// those hosts do not help.
func (p Packing) shortOf(larger Packing) (reason Reason, service string) {
	for _, name := range slices.Sorted(maps.Keys(p.Unplaced)) {
		if larger.Unplaced[name] < p.Unplaced[name] {
			return NoRoom, name
		}
	}
	if p.Hot != "" && larger.Excess < p.Excess-IdleCores/2 {
		return CPU, p.Hot
	}
	return None, ""
}

// Decision holds the fields of plan.PoolDecision, and the actions that carry it out.
type Decision struct {
	Reason                 Reason
	From, To, Booting      int
	Demand, Peak, Capacity float64
	Service, Host          string
	Until                  time.Time
	// Request counts the machines to request, and Resume names the machines whose drains to cancel.
	Request int
	Resume  []string
}

// Reason explains a Decision.
type Reason int

// The reasons, which plan.PoolReason documents.
const (
	None Reason = iota
	CPU
	NoRoom
	Scheduled
	Foreseen
	BelowMin
	AtMax
	Backoff
	Bottleneck
	Unsuitable
	Surplus
	AboveMax
	AtMin
	Needed
	Booting
	Draining
	Observing
	MetricsMissing
	Deploying
	Paid
	Occupied
	// Reasons is the number of reasons.
	Reasons
)
