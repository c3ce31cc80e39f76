package autoscale

import "time"

// Decision is the instance count a service should have, with the data that led
// to it.
type Decision struct {
	At time.Time `json:"at"`
	// From is the current desired count, Wanted the count that the load calls
	// for before any limit, and To the final count.
	From   int    `json:"from"`
	Wanted int    `json:"wanted"`
	To     int    `json:"to"`
	Reason Reason `json:"reason"`
	// Limits lists the bounds that changed Wanted into To, in order. Each
	// starts from the result of the previous one.
	Limits []Limit `json:"limits,omitempty"`
	// Metric is the name of the deciding metric, ByModel, or "" if there is
	// none. Formula shows the calculation: "ceil(2 × 0.93 / 0.50) = 4". It is
	// empty within an operator's band, where nothing is computed.
	Metric  string `json:"metric,omitempty"`
	Formula string `json:"formula,omitempty"`
	// Measures holds the value and band of each metric that has a band.
	Measures PerMetric[Measure] `json:"inline,omitzero"`
	// Ready and Starting are the instance counts from the input. Of the ready
	// instances in the newest frame, Counted were measured, Missing sent no
	// sample, and Warming were still warming up. If that frame is stale, all
	// are missing.
	Ready    int `json:"ready"`
	Starting int `json:"starting"`
	Counted  int `json:"counted"`
	Missing  int `json:"missing"`
	Warming  int `json:"warming,omitzero"`
	// Blind is set if some load balancers have not reported.
	Blind bool `json:"blind,omitzero"`
	// TimeToServe is the time until new instances carry their share of the
	// load, or 0 if unknown. It determines the headroom.
	TimeToServe time.Duration `json:"time_to_serve,omitzero"`
	// Parked is the number of instances that could serve immediately.
	// TimeToStart is the time to serve for any further instances, or 0 if none
	// is parked.
	Parked      int           `json:"parked,omitzero"`
	TimeToStart time.Duration `json:"time_to_start,omitzero"`
	// Arriving is the load of the incoming requests, in fully used instances. It
	// is set if the model decided, or if it replaced the utilization of a
	// saturated CPU.
	Arriving float64 `json:"arriving,omitzero"`
	// Basis holds the observations that explain the decision.
	Basis Basis `json:"basis,omitzero"`
	// Scheduled holds the bounds of the schedule entry that was active.
	Scheduled Scheduled `json:"scheduled,omitzero"`
	// Until is the end of the cooldown if Reason is ReasonCooldown.
	Until time.Time `json:"until,omitzero"`
}

// Basis holds the observations behind a decision. It is zero in decisions of earlier
// versions.
type Basis struct {
	// Requests is the service's request rate per second, and Waiting the number of
	// requests that queue.
	Requests float64 `json:"requests,omitzero"`
	Waiting  int     `json:"waiting,omitzero"`
	// Needed is the model's count for the current load without headroom.
	Needed int `json:"needed,omitzero"`
	// Serves is the requests per second that an instance can serve, if that decided instead of the CPU.
	Serves float64 `json:"serves,omitzero"`
	// Handled is the most requests per second that an instance has served, if that limited a scale-in.
	Handled float64 `json:"handled,omitzero"`
	// PeakFor is how much longer a past peak calls for headroom, or 0 if none does.
	PeakFor time.Duration `json:"peak_for,omitzero"`
	// Connections is set if a database's connections limited the count.
	Connections ConnectionBound `json:"connections,omitzero"`
	// IdleMemory is the memory utilization that was ignored because the load does not explain it.
	IdleMemory float64 `json:"idle_memory,omitzero"`
	// CheckCPU is the highest recent CPU utilization of health checks, which was ignored.
	CheckCPU float64 `json:"check_cpu,omitzero"`
	// OwnCPU is the CPU utilization that was ignored because requests do not explain it.
	OwnCPU float64 `json:"own_cpu,omitzero"`
	// Killed is the number of kills for running out of memory that called for more instances.
	Killed int `json:"killed,omitzero"`
}

// ByModel is the Metric of a decision that the queueing model made.
const ByModel = "load"

// byTest is the Metric of a decision that tests whether CPU usage is load.
const byTest = "own_cpu"

// Measure is the per-instance value of one metric at the time of a decision,
// with its band.
type Measure struct {
	// Out is the mean over Out.Window, counting missing instances as idle. In
	// is the mean over In.Window, counting them as fully used. Both are 0 if
	// nothing was measured. For a metric of the entire service, both omit the
	// frames in which it was not fully known.
	Out  float64 `json:"out"`
	In   float64 `json:"in"`
	Band Band    `json:"band"`
	// OfHost is set if the instances have no limit, so that 1 means the entire
	// host.
	OfHost bool `json:"of_host,omitzero"`
	// Cores is the number of cores that a value of 1 represents if instances
	// cannot use their full limit, and 0 otherwise.
	Cores float64 `json:"cores,omitzero"`
}

// Changes reports whether the decision changes the instance count.
func (d Decision) Changes() bool { return d.To != d.From }

// limit applies a bound to the count and records it if it changes the count. It
// reports whether the result equals the current count.
func (d *Decision) limit(r Reason, to int) bool {
	if to != d.To {
		d.Limits = append(d.Limits, Limit{Reason: r, From: d.To, To: to})
		d.To = to
	}
	return d.To == d.From
}

// hold leaves the count unchanged for reason r.
func (d *Decision) hold(r Reason) {
	d.limit(r, d.From)
	d.Reason = r
}

// Record is a decision with its complete input, which is enough to explain and
// replay it.
type Record struct {
	Input    Input    `json:"input"`
	Decision Decision `json:"decision"`
	// Algorithm is the value of the constant Algorithm in the version that
	// decided. It is 0 in records of versions before the queueing model.
	Algorithm int `json:"algorithm,omitzero"`
}

// Algorithm identifies the rules of Decide. It is incremented whenever the same
// input can lead to a different decision.
const Algorithm = 8

// Replay recomputes the decision of r. If r.Algorithm equals Algorithm, the
// result equals r.Decision.
func Replay(r Record) Decision { return Decide(r.Input) }

// Reason is the code that explains a decision. Each decision has exactly one.
type Reason string

// Reasons for a decision.
const (
	// ReasonAboveThreshold means that a metric is above its band, so the
	// service scales out.
	ReasonAboveThreshold Reason = "above_threshold"
	// ReasonSaturated is like ReasonAboveThreshold, but the limit hides the
	// true demand.
	ReasonSaturated Reason = "saturated"
	// ReasonBelowThreshold means that all metrics are below their bands, so the
	// service scales in.
	ReasonBelowThreshold Reason = "below_threshold"
	// ReasonSurplus means that the service is within its band, but fewer
	// instances can carry the load.
	ReasonSurplus Reason = "surplus"
	// ReasonWithinBand means that no change is needed.
	ReasonWithinBand Reason = "within_band"
	// ReasonCooldown means that a change is needed, but the previous change is
	// too recent.
	ReasonCooldown Reason = "cooldown"
	// ReasonStabilizing means that a change has not been needed for long enough
	// yet.
	ReasonStabilizing Reason = "stabilizing"
	// ReasonAtMin and ReasonAtMax mean that the count is held at a bound, or
	// was moved to it after a policy edit.
	ReasonAtMin Reason = "at_min"
	ReasonAtMax Reason = "at_max"
	// ReasonForeseen means that this many instances were needed at the same
	// time on earlier days.
	ReasonForeseen Reason = "foreseen"
	// ReasonHostFull means that the hosts have no spare CPU. The service cannot
	// scale out, and does not scale in because low CPU usage proves nothing on
	// a full host.
	ReasonHostFull Reason = "host_full"
	// ReasonMemoryNotShared means that memory is above its band, but scaling
	// out would not reduce it.
	ReasonMemoryNotShared Reason = "memory_not_shared"
	// ReasonWarmingUp means that the needed instances are already starting or
	// warming up.
	ReasonWarmingUp Reason = "warming_up"
	// ReasonMetricsMissing means that there is too little data to decide.
	ReasonMetricsMissing Reason = "metrics_missing"
	// ReasonWouldOverload means that scaling in would push the remaining
	// instances over the scale-out threshold.
	ReasonWouldOverload Reason = "would_overload"
	// ReasonBursts means that the load has repeatedly risen faster than new
	// instances can serve. Only decisions of earlier versions have it.
	ReasonBursts Reason = "bursts"
	// ReasonQueueing means that the service does not scale in because requests
	// are waiting.
	ReasonQueueing Reason = "queueing"
	// ReasonBottleneck means that requests are waiting, and that more instances
	// did not serve more of them.
	ReasonBottleneck Reason = "bottleneck"
	// ReasonConnections means that a database has no connections for more instances.
	ReasonConnections Reason = "database_connections"
	// ReasonLatencyUnmet means that the latency objective is missed, and that
	// more headroom did not change that.
	ReasonLatencyUnmet Reason = "latency_unmet"
	// ReasonDeploying means that scaling in is deferred during a rollout.
	ReasonDeploying Reason = "deploying"
	// ReasonOperator means that an operator has set the count manually.
	ReasonOperator Reason = "operator"
	// ReasonMaxStep means that a change was capped at the maximum step. It
	// appears only in Limits.
	ReasonMaxStep Reason = "max_step"
)

// Limit records one adjustment between the wanted count and the final count.
type Limit struct {
	Reason Reason `json:"reason"`
	From   int    `json:"from"`
	To     int    `json:"to"`
}
