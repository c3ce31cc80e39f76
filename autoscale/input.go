package autoscale

import "time"

// Sample is one measurement of one instance.
type Sample struct {
	// Instance is the instance ID.
	Instance string    `json:"instance"`
	At       time.Time `json:"at"`
	// Use is the mean utilization since the previous sample.
	Use Use `json:"inline"`
	// Throttled is the fraction of scheduling periods since the previous sample
	// in which the CPU limit throttled the instance.
	Throttled float64 `json:"throttled"`
	// CPUWait is the fraction of the time since the previous sample in which one of the instance's threads waited for
	// a core. It is 0 if the kernel has no pressure stall information for the container.
	CPUWait float64 `json:"cpu_wait,omitzero"`
	// CheckCPU is the part of the CPU utilization that the container's health check caused.
	CheckCPU float64 `json:"check_cpu,omitzero"`
	// CPUCores and MemoryBytes are the CPU and memory usage in absolute units.
	CPUCores    float64 `json:"cpu_cores"`
	MemoryBytes uint64  `json:"memory_bytes"`
	// Errors is the number of responses per second with a status of 500 or
	// higher.
	Errors float64 `json:"errors,omitzero"`
	// Queued is the number of connections in the instance's accept queue, or
	// nil if unknown. Their requests count as in flight.
	Queued *int `json:"queued,omitempty"`
	// Jobs is the number of jobs that the application has declared, and Sockets is the number of its
	// TCP sockets. They show whether it is idle, and decide which instance leaves. Both are 0 if not measured.
	Jobs    int `json:"jobs,omitempty"`
	Sockets int `json:"sockets,omitempty"`
}

// Member is one instance of the service that is ready to serve.
type Member struct {
	ID         string
	ReadySince time.Time
}

// Frame summarizes all samples of one service at one point in time. See Gather.
type Frame struct {
	At time.Time `json:"at"`
	// Counted is the number of instances that are ready, warm and measured. Use
	// and Throttled are the means over them, or 0 if there are none.
	Counted int `json:"counted"`
	// Missing is the number of instances that are ready and warm but have no
	// fresh sample.
	Missing int `json:"missing"`
	// Warming is the number of instances that became ready less than WarmUp
	// ago, or have no sample from after their warm-up yet.
	Warming int `json:"warming"`
	// Use holds service totals, not means, for requests, requests in flight and
	// the application metric.
	Use       Use     `json:"inline"`
	Throttled float64 `json:"throttled"`
	// CPUs is the mean number of cores that a utilization of 1 represents, or 0
	// if unknown.
	CPUs float64 `json:"cpus,omitzero"`
	// Queued is the number of requests that are measured to wait: in the instances' accept queues, or in a load
	// balancer that has found the instances full.
	Queued float64 `json:"queued,omitzero"`
	// Served is the service's responses per second, without errors. ServedEach is the mean of that per instance,
	// without new instances and weighted by the requests in flight. During a queue, it is the rate of a full instance.
	Served     float64 `json:"served,omitzero"`
	ServedEach float64 `json:"served_each,omitzero"`
	// Jobs and Sockets are the totals of the counted instances. They are set only with a memory threshold.
	Jobs    int `json:"jobs,omitzero"`
	Sockets int `json:"sockets,omitzero"`
	// CheckCPU is the mean CPU utilization of health checks, which Use excludes.
	CheckCPU float64 `json:"check_cpu,omitzero"`
	// OwnCPU is the mean CPU utilization that requests do not explain, which Use excludes. TestCount is the count
	// that should show whether it is load, or 0. See OwnUsage.
	OwnCPU    float64 `json:"own_cpu,omitzero"`
	TestCount int     `json:"test_count,omitzero"`
	// IdleMemory is the part of the memory in Use that thresholds ignore. See Retention.
	IdleMemory float64 `json:"idle_memory,omitzero"`
	// Blind is set if some load balancers, or some instances that supply the
	// application metric, have not reported, so the real load may be higher.
	Blind bool `json:"blind,omitzero"`
}

// AtLimit reports whether the instances use all the CPU that their limit
// allows.
func (f *Frame) AtLimit() bool { return f.Use[CPU] >= saturation || f.Throttled >= throttledThreshold }

// Input is the complete input to Decide.
type Input struct {
	Now time.Time `json:"now"`
	// Policy must be valid (see Policy.Validate). Its defaults need not be
	// filled in.
	Policy Policy `json:"policy"`
	// Desired is the current desired count. Of those instances, Ready are
	// serving and Starting are not yet.
	Desired  int `json:"desired"`
	Ready    int `json:"ready"`
	Starting int `json:"starting"`
	// Frames is sorted by At and covers at least Policy.Span, if there is that
	// much history. Older frames are harmless, and frames after Now are
	// ignored.
	Frames []Frame `json:"frames"`
	// LastOut and LastIn are the times of the last scale-out and scale-in, or
	// zero if there was none.
	LastOut time.Time `json:"last_out,omitzero"`
	LastIn  time.Time `json:"last_in,omitzero"`
	// OfHost marks the metrics for which the instances have no limit, so that
	// 100% means the entire host.
	OfHost PerMetric[bool] `json:"of_host,omitzero"`
	// TimeToServe is the measured time from a scale-out until the new instances
	// carry their share of the load, or 0 if unknown.
	TimeToServe time.Duration `json:"time_to_serve,omitzero"`
	// TimeToReturn is the time until a removed instance could serve again; a
	// parked instance resumes immediately. It is 0 if the instance would need a
	// cold start.
	TimeToReturn time.Duration `json:"time_to_return,omitzero"`
	// Parked is the number of instances that can serve immediately, which
	// TimeToServe accounts for. TimeToStart is the time to serve for any
	// further instances. Both are 0 if none is parked.
	Parked      int           `json:"parked,omitzero"`
	TimeToStart time.Duration `json:"time_to_start,omitzero"`
	// UsableCores and UsableRequests are Estimate.Cores and Estimate.Requests for the earlier frames.
	UsableCores    float64 `json:"usable_cores,omitzero"`
	UsableRequests float64 `json:"usable_requests,omitzero"`
	// Connections is the tightest bound that a database sets, or zero if none is known.
	Connections ConnectionBound `json:"connections,omitzero"`
	// HostsFull is set if no host has spare CPU for another instance, so more
	// instances would only compete for the same CPU.
	HostsFull bool `json:"hosts_full,omitzero"`
	// MemoryNotShared is set if memory per instance does not depend on the
	// instance count, so scaling out would not reduce it.
	MemoryNotShared bool `json:"memory_not_shared,omitzero"`
	// Kills counts the recent kills for running out of memory.
	Kills Kills `json:"kills,omitzero"`
	// Foreseen is the count needed at the same time on earlier days, or 0 if
	// unknown.
	Foreseen int `json:"foreseen,omitzero"`
	// Scheduled is the active entry of Policy.Schedule, or zero if there is
	// none.
	Scheduled Scheduled `json:"scheduled,omitzero"`
	// Hold is the count set by an operator, or nil if the load decides.
	Hold *int `json:"hold,omitempty"`
	// Rolling is set during a rollout, which defers scaling in but not scaling
	// out.
	Rolling bool `json:"rolling,omitzero"`
}

// ConnectionBound is the number of instances that a database has connections for.
type ConnectionBound struct {
	Database string `json:"database"`
	// Limit is the connection limit for all clients, and PerInstance the number of
	// connections that an instance of the service holds.
	Limit       int `json:"limit"`
	PerInstance int `json:"per_instance"`
	// Instances is the count that fits alongside the other clients and a reserve.
	Instances int `json:"instances"`
	// Exhausted is set if the database has run out of connections. A higher count then goes back to Instances.
	Exhausted bool `json:"exhausted,omitzero"`
}

// timeToReturn returns the time it takes to undo the removal of an instance.
func (in *Input) timeToReturn() time.Duration { return or(in.TimeToReturn, in.TimeToServe) }

// Parking configures which instances of a service are kept paused so that they
// can resume immediately.
type Parking struct {
	// For is how long a removed instance stays parked. 0 disables this.
	For time.Duration `json:"for,omitzero"`
	// Spares is the minimum number of parked instances.
	Spares int `json:"spares,omitzero"`
}

// unparkTakes is the approximate time a parked instance needs to resume
// serving.
const unparkTakes = 50 * time.Millisecond

// Allow adjusts in, whose TimeToServe is the time of a cold start, for the
// given number of parked instances. They reduce that time by the fraction of
// the next doubling that they cover.
func (p Parking) Allow(in Input, parked int) Input {
	if p.For > 0 {
		in.TimeToReturn = unparkTakes
	}
	if parked > 0 {
		in.Parked, in.TimeToStart = parked, or(in.TimeToServe, slackFrom)
		started := max(0, 1-float64(parked)/float64(max(1, in.Desired)))
		in.TimeToServe = max(unparkTakes, time.Duration(started*float64(in.TimeToStart)))
	}
	return in
}
