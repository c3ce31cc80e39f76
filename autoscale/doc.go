// Package autoscale decides how many instances a service needs, and why.
//
// [Gather] turns the samples of a service's instances into one [Frame] per
// tick. [Decide] takes the recent frames and the [Policy] and returns a
// [Decision], which [Decision.Sentence] describes in words. A [Record] holds a
// decision with its complete input, and [Replay] recomputes it.
//
// The package is pure. It never reads a clock, a file or a socket, starts no
// goroutines, retains no state between calls, and has no notion of containers
// or hosts. Equal inputs give equal decisions, so a decision can be replayed
// from its record.
//
// # The model
//
// A policy without thresholds, or with a latency objective, is sized by a
// queueing model:
//
//	load     = the CPU that the arriving requests need
//	capacity = the CPU that one instance uses when it is full
//	margin   = how far the load may rise until a new instance serves
//	wanted   = Erlang C for (load + margin) / capacity
//
// An instance is full at its CPU limit, at the usage at which requests queue
// (see [Estimate]), or at the usage at which its memory runs out.
//
// # Thresholds
//
// Thresholds that an operator sets follow the ratio rule of the Kubernetes
// Horizontal Pod Autoscaler, with a band instead of a target:
//
//	load   = measured instances × mean utilization
//	wanted = ceil(load / target)
//
// The load is averaged instead of the utilization, so that a change of the count
// within a window does not distort the mean. One metric above its upper threshold
// is enough to scale out, and the largest wanted count wins. All metrics, and the
// model if it applies, must agree to scale in. While requests wait and no
// threshold calls for more instances, the model does. The throughput that such a
// queue has shown then limits scaling in.
//
// # Windows
//
// A frame represents the sampling interval that ends with it, and belongs to a
// window if the midpoint of that interval does. Windows end at the newest
// frame, which must not be stale, that is, older than both 5s and three
// sampling intervals. Scaling out requires at least two frames unless requests queue.
// Scaling in requires four in five frames of In.Window plus In.Stabilization.
//
// # Missing data
//
// A ready instance without a fresh sample is missing. For scaling in, it is
// assumed to be fully used, so missing samples never remove an instance. An
// instance that is warming up is assumed to carry as much load as the measured
// instances. If no instance is measured, nothing changes.
//
// # Bounds
//
// Bounds apply to the wanted count in a fixed order, and each bound that
// changes it records a [Limit]. For scaling out, the order is full hosts or
// another bottleneck, stabilization, max, cooldown, max step. For scaling in, it
// is min, rollouts, full hosts, queues, stabilization, overload, cooldown, max
// step. A Desired outside [Min, Max], which a policy edit can cause, moves to the
// bound immediately. If new instances take a minute or more to serve, the result
// is raised to Input.Foreseen. Input.Connections then limits any scale-out.
// A count set by an operator overrides all rules.
//
// The file docs/internals/scaling-algorithm.md in the repository has the details.
package autoscale
