package server

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// poolSentence explains the number of machines in the host pool.
func (v view) poolSentence() string {
	switch d := v.local.Pool; {
	case v.Spec.HostPool == nil:
		return fmt.Sprintf("the pool is deleting %s: the compose file no longer has x-supervisor.host_pool",
			machineCount(v.Machines.Len()))
	case d == nil:
		return fmt.Sprintf("the pool has %s: this host has no decision from the leader yet", machineCount(v.Machines.Len()))
	case d.To > d.From:
		return fmt.Sprintf("the pool scales out from %d to %s: %s", d.From, machineCount(d.To), v.poolCause(*d))
	case d.To < d.From:
		return fmt.Sprintf("the pool scales in from %d to %s: %s", d.From, machineCount(d.To), v.poolCause(*d))
	default:
		return fmt.Sprintf("the pool stays at %s: %s", machineCount(d.To), v.poolCause(*d))
	}
}

// poolCause returns the reason for a decision as a clause.
func (v view) poolCause(d plan.PoolDecision) string {
	spec, service, wait := v.Spec.HostPool, cmp.Or(d.Service, "the cluster"), shortDuration(d.Until.Sub(v.now))
	peak := fmt.Sprintf("the peak of the last %s (%.1f cores)", shortDuration(cmp.Or(spec.RemoveAfter, plan.PoolPeakWindow)), d.Peak)
	switch d.Reason {
	case plan.PoolCPU:
		return fmt.Sprintf("the hosts of %s need more than %.0f%% of their CPU", service, 100*plan.PoolAddAbove)
	case plan.PoolNoRoom:
		return "an instance of " + service + " fits on no host"
	case plan.PoolScheduled:
		return "the schedule of " + service + " needs more capacity soon"
	case plan.PoolForeseen:
		return service + " needed more capacity at this time on earlier days"
	case plan.PoolBelowMin:
		return fmt.Sprintf("its min is %d", spec.Min)
	case plan.PoolAtMax:
		if leaving := v.Machines.Len() - d.To; leaving > 0 {
			return fmt.Sprintf("%s needs more, but the pool's max of %d includes %s out of service",
				service, spec.Max, machineCount(leaving))
		}
		return fmt.Sprintf("%s needs more, but the pool's max is %d", service, spec.Max)
	case plan.PoolBackoff:
		return fmt.Sprintf("%s needs more, but the last machine failed, so the next attempt is in %s", service, wait)
	case plan.PoolUnavailable:
		if err := v.CanRequestMachine(v.now, false); err != nil {
			return service + " needs more, but " + reasonOf(err)
		}
		return service + " needs more, but no machine could be ordered"
	case plan.PoolBottleneck:
		return "more instances of " + service + " did not serve more requests, so another host would not help"
	case plan.PoolUnsuitable:
		return service + " lacks capacity, but " + v.unsuitable(d.Service)
	case plan.PoolSurplus:
		return peak + " fits without " + d.Host
	case plan.PoolAboveMax:
		return fmt.Sprintf("its max is %d", spec.Max)
	case plan.PoolAtMin:
		return fmt.Sprintf("that is its min, and the load needs %.1f of %.3g cores", d.Demand, d.Capacity)
	case plan.PoolNeeded:
		return fmt.Sprintf("at %s, fewer hosts would lack the CPU, memory or placement that %s needs", peak, service)
	case plan.PoolBooting:
		return "it is waiting for " + machineCount(d.Booting) + " to join" + v.phaseCause(state.MachineRequested, "requested")
	case plan.PoolDraining:
		return "it is waiting for " + d.Host + " to drain" + v.phaseCause(state.MachineDraining, "which started")
	case plan.PoolObserving:
		return "it observes the load for another " + wait + " before it removes a machine"
	case plan.PoolMetricsMissing:
		return "no machine is removed while samples from " + d.Host + " are missing"
	case plan.PoolDeploying:
		return "no machine is removed during a rollout or a restart"
	case plan.PoolPaid:
		return d.Host + " is not needed, but is already paid for, so its drain starts in " + wait
	case plan.PoolOccupied:
		return d.Host + " is not needed, but draining it would interrupt " + service
	}
	// The leader runs a later version.
	return strings.ReplaceAll(string(d.Reason), "_", " ")
}

// unsuitable returns the reason that another pool host would not help a service.
func (v view) unsuitable(service string) string {
	s, _ := v.Cluster.Service(service)
	if what := v.For(service).Spec.HostDependency(s, v.Main().Spec.HostPool); what != "" {
		return "it stays on the permanent hosts because it uses " + what
	}
	return "its size, storage or placement rules keep it from using another pool host"
}

// phaseCause returns a clause with the planner's reason for putting a machine into a phase, or "".
func (v view) phaseCause(phase state.MachinePhase, lead string) string {
	for m := range v.Machines.Values() {
		if m.Phase == phase && m.Reason != "" && !m.Rehearsal && !m.Manual {
			return ", " + lead + " because " + m.Reason
		}
	}
	return ""
}

func machineCount(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return fmt.Sprintf("%d machines", n)
}

// shortDuration formats a duration in seconds, or in minutes if it is at least two minutes.
func shortDuration(d time.Duration) string {
	if d < 2*time.Minute {
		return fmt.Sprintf("%.0fs", max(0, d.Seconds()))
	}
	return strings.TrimSuffix(d.Round(time.Minute).String(), "0s")
}
