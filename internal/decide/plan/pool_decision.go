package plan

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/poolsize"
)

// PoolAddAbove is the CPU utilization above which the host pool adds a machine. It removes a machine if
// the peak of the last PoolPeakWindow fits on the other hosts within PoolRemoveWithin. The key
// remove_after overrides PoolPeakWindow.
const (
	PoolAddAbove     = poolsize.AddAbove
	PoolRemoveWithin = poolsize.RemoveWithin
	PoolPeakWindow   = poolsize.DefaultPeakWindow
)

// PoolDecision is the number of machines that the host pool should have, with the data that led to it.
type PoolDecision struct {
	At     time.Time  `json:"at"`
	Reason PoolReason `json:"reason"`
	// From and To count the machines that serve or boot, before and after the decision. Booting is
	// the part of From that has not joined yet.
	From    int `json:"from"`
	To      int `json:"to"`
	Booting int `json:"booting,omitzero"`
	// Demand is the CPU that the cluster needs, Peak is the highest demand within PoolPeakWindow, and
	// Capacity is the CPU of the permanent hosts and the From machines. All are in cores.
	Demand   float64 `json:"demand"`
	Peak     float64 `json:"peak"`
	Capacity float64 `json:"capacity"`
	// Service, Host and Until are set as the reason describes.
	Service string    `json:"service,omitempty"`
	Host    string    `json:"host,omitempty"`
	Until   time.Time `json:"until,omitzero"`
}

// PoolReason is the code that explains a PoolDecision.
type PoolReason string

// Reasons to add machines. Host is set if its drain is canceled for that purpose.
const (
	// PoolCPU means that the hosts of Service are above PoolAddAbove.
	PoolCPU PoolReason = "cpu"
	// PoolNoRoom means that an instance of Service fits on no host, because of memory or placement rules.
	PoolNoRoom PoolReason = "no_room"
	// PoolScheduled and PoolForeseen mean that Service needs the capacity within one boot time, according
	// to its schedule or to the load of earlier days.
	PoolScheduled PoolReason = "scheduled"
	PoolForeseen  PoolReason = "foreseen"
	// PoolBelowMin means that the pool has fewer machines than its minimum.
	PoolBelowMin PoolReason = "below_min"
)

// Reasons not to add a machine although one is needed. Service is empty if the minimum needs it.
const (
	// PoolAtMax means that the machines in all phases have reached the maximum.
	PoolAtMax PoolReason = "at_max"
	// PoolBackoff means that machines have failed, and that the next attempt is at Until.
	PoolBackoff PoolReason = "backoff"
	// PoolUnavailable means that the cluster cannot order machines. state.Cluster.CanRequestMachine has the cause.
	PoolUnavailable PoolReason = "unavailable"
	// PoolBottleneck means that more instances of Service did not serve more requests.
	PoolBottleneck PoolReason = "bottleneck"
	// PoolUnsuitable means that Service lacks CPU or room, but that an empty pool host would not help.
	PoolUnsuitable PoolReason = "unsuitable"
)

// Reasons to drain Host.
const (
	// PoolSurplus means that the peak fits on the other hosts.
	PoolSurplus PoolReason = "surplus"
	// PoolAboveMax means that the maximum was lowered.
	PoolAboveMax PoolReason = "above_max"
)

// Reasons to change nothing.
const (
	// PoolAtMin means that the demand fits and that the pool is at its minimum, which may be zero.
	PoolAtMin PoolReason = "at_min"
	// PoolNeeded means that the demand fits, but that the peak of Service needs every machine.
	PoolNeeded PoolReason = "needed"
	// PoolBooting means that the pool waits for machines to join.
	PoolBooting PoolReason = "booting"
	// PoolDraining means that the pool waits for the instances of Host to move.
	PoolDraining PoolReason = "draining"
	// PoolObserving means that no machine is removed before Until, because the leader or Host is new, or
	// because samples were missing.
	PoolObserving PoolReason = "observing"
	// PoolMetricsMissing means that samples from Host are missing.
	PoolMetricsMissing PoolReason = "metrics_missing"
	// PoolDeploying means that no machine is removed during a rollout or a restart.
	PoolDeploying PoolReason = "deploying"
	// PoolPaid means that Host is not needed, but is paid for. Its drain starts at Until.
	PoolPaid PoolReason = "paid"
	// PoolOccupied means that Host is not needed, but that a drain would interrupt Service: a running
	// job, a canary, or a stop-first service without another instance.
	PoolOccupied PoolReason = "occupied"
)
