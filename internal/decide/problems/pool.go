package problems

import (
	"cmp"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// PoolFailing means that the host pool cannot create, join, list, drain or delete machines.
const PoolFailing Key = "pool_failing"

const (
	// poolSettleTime is how long a new pool host may take to get its images, certificates and routes.
	poolSettleTime = 2 * time.Minute
	// stalePoolFailure is the time without another attempt after which a failed machine is only a note.
	stalePoolFailure = time.Hour
	// stuckDrain exceeds the time after which the pool cancels its own drain or gives up a handover.
	stuckDrain = 30 * time.Minute
	// budgetGrace is how long the budget may allow no machine before that raises an alert.
	budgetGrace = 10 * time.Minute
)

func (v View) hostPool() []Problem {
	c := v.Cluster
	status := v.Cluster.Pool
	p := Problem{Key: PoolFailing, Severity: state.SeverityWarning, Subject: "pool"}
	var budgetAt time.Time
	if poolBelowMax(c) {
		budgetAt = status.BudgetAt(*c.Spec.HostPool, c.Machines.Len(), v.Now)
	}
	overBudget := budgetAt.After(v.Now)
	switch stuck := v.stuckMachine(); {
	case status.Copied != "":
		p.Summary = "the host pool creates and deletes no machines, because host " + status.Copied + " was restored or cloned"
		p.Hint = "once no other copy of this cluster is running, run supervisord backup reconcile"
	case status.ProviderError != "":
		p.Summary = "the host pool cannot manage its machines: " + status.ProviderError
		p.Since = status.ProviderErrorSince
		p.Hint = "check x-supervisor.host_pool and the leader's log; machines are billed until they are deleted"
	case stuck.Name != "":
		p.Summary = "machine " + stuck.Name + " has not finished draining, and is still billed"
		p.Since = stuck.PhaseAt
		p.Hint = "supervisord ps shows its instances; make room for them on other hosts, " +
			"or stop them with supervisord hosts remove --force " + stuck.Name
	case overBudget && budgetAt.After(status.Retry):
		p.Summary = "the host pool cannot add a machine: its machines were deleted early, but are still paid for"
		if status.Error != "" {
			p.Summary = p.Summary + ": " + status.Error
			p.Since = status.ErrorSince
		}
		p.Hint = "supervisord events shows why they were deleted; fix the cause, and then run supervisord hosts rehearse, or wait " +
			state.Brief(budgetAt.Sub(v.Now).Round(time.Second))
		// A surplus machine is deleted shortly before its paid period ends.
		p.minDuration = budgetGrace
	case status.Error != "":
		p.Summary = "the host pool cannot add a machine: " + status.Error
		p.Since = status.ErrorSince
		p.Hint = "fix the cause, and then run supervisord hosts rehearse"
		if wait := status.Retry.Sub(v.Now); wait > 0 {
			p.Hint += ", or wait " + state.Brief(wait.Round(time.Second)) + " for the next attempt"
		} else if -wait > stalePoolFailure && !booting(c) {
			// Only a machine that joins clears the error, and the load has not needed one.
			p.Severity = state.SeverityInfo
			p.Summary = "the host pool's last machine failed: " + status.Error
		}
	default:
		return nil
	}
	return []Problem{p}
}

// stuckMachine returns a machine that has been draining for stuckDrain, or the zero value.
func (v View) stuckMachine() state.Machine {
	for m := range v.Cluster.Machines.Values() {
		if m.Phase == state.MachineDraining && v.Now.Sub(cmp.Or(m.KeptUntil, m.PhaseAt)) >= stuckDrain {
			return m
		}
	}
	return state.Machine{}
}

// booting reports whether the pool is waiting for a machine that will run instances.
func booting(c state.Cluster) bool {
	for m := range c.Machines.Values() {
		if m.Phase == state.MachineRequested && !m.Rehearsal {
			return true
		}
	}
	return false
}

func poolBelowMax(c state.Cluster) bool {
	return c.Spec.HostPool != nil && c.Machines.Len() < c.Spec.HostPool.Max
}

// capacityHint returns advice for a lack of CPU. manual is the advice for a cluster without a pool.
func capacityHint(c state.Cluster, manual string) string {
	switch {
	case c.Spec.HostPool == nil:
		return manual
	case booting(c):
		return "the host pool is adding a machine; supervisord hosts shows its progress"
	case poolBelowMax(c):
		return "run supervisord why hosts to see why the host pool adds no machine"
	}
	return fmt.Sprintf("raise x-supervisor.host_pool.max, which is %d, or use larger machines", c.Spec.HostPool.Max)
}

func lostPoolHostHint(c state.Cluster, host string) string {
	if c.MayShareMachines() {
		return "it may belong to another copy of this cluster, so its machine is kept until supervisord backup reconcile"
	}
	if m, _ := c.Machines.Get(host); m.Kept() {
		return "its machine is kept for inspection, and billed; to delete it now, run supervisord hosts remove " + host
	}
	return fmt.Sprintf("the host pool replaces it if the load needs it, and deletes its machine within %.0f minutes",
		state.LostMachineAfter.Minutes())
}

// delayPoolAlerts delays the alerts for problems that are normal while the pool adds a machine.
func (v View) delayPoolAlerts(all []Problem) {
	settling := map[string]bool{}
	for m := range v.Cluster.Machines.Values() {
		if !m.Joined.IsZero() && v.Now.Sub(m.Joined) < poolSettleTime {
			settling[m.Name] = true
		}
	}
	adding := booting(v.Cluster) || len(settling) > 0
	for n, p := range all {
		host, ofHost := AboutHost.Name(p.Subject)
		shortage := p.Key == HostFull || (p.Key == ServiceIncomplete && v.Pending[p.Service] != "" && v.failingSince(p.Service).IsZero())
		ofNewHost := ofHost && settling[host] && p.Key != HostLost
		if (adding && shortage) || ofNewHost {
			all[n].minDuration = max(p.minDuration, firstStart)
		}
	}
}
