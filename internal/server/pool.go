package server

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// pool returns nil if the cluster has neither a pool nor machines.
func (v view) pool() *api.Pool {
	spec := v.Spec.HostPool
	if spec == nil && v.Machines.Len() == 0 {
		return nil
	}
	p := &api.Pool{
		Removed: spec == nil, Machines: []api.PoolMachine{}, HostHours: v.PoolBilled(v.now).Hours(),
		CPUs: v.Pool.CPUs, Memory: v.Pool.Memory, BootSeconds: v.Pool.Boot.Seconds(), Sentence: v.poolSentence(),
	}
	if spec != nil {
		p.Min = spec.Min
		p.Max = spec.Max
		p.Decision = v.local.Pool
	}
	for m := range v.Machines.Values() {
		p.Machines = append(p.Machines, api.PoolMachine{
			Name: m.Name, Phase: m.Phase, PhaseAt: m.PhaseAt, Reason: m.Reason, Requested: m.Requested,
		})
	}
	return p
}

func (s *server) rehearsePool(r *http.Request) (any, error) {
	const reason = "an operator started a rehearsal"
	keep, err := boolParam(r, "keep")
	if err != nil {
		return nil, err
	}
	before, _ := s.backend.Current()
	var last state.MachineCheck
	if checks := state.MachineChecks(before); len(checks) > 0 {
		last = checks[len(checks)-1]
	}
	if err := s.proposeIfSupported(r, state.RequestMachine{Reason: reason, Rehearsal: true, Keep: keep}); err != nil {
		return nil, err
	}
	// The state chooses the name, and a follower may apply the request late.
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	for {
		after, changed := s.backend.Current()
		for _, e := range slices.Backward(after.EventsAfter(before.LastEvent)) {
			if e.Kind == state.EventMachineRequested && e.Reason == reason {
				return api.PoolRehearsal{Machine: e.Host, LastEvent: e.Seq - 1, LastCheck: last}, nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, &api.Error{
				Status:  http.StatusServiceUnavailable,
				Message: "the rehearsal has started, but this host is behind the leader", Hint: "run supervisord events to follow it",
			}
		}
	}
}

func (m metrics) poolMetrics(p *api.Pool) {
	if p == nil {
		return
	}
	phases := map[state.MachinePhase]int{
		state.MachineRequested: 0, state.MachineJoined: 0, state.MachineDraining: 0, state.MachineDeleting: 0,
	}
	for _, machine := range p.Machines {
		phases[machine.Phase]++
	}
	for phase, n := range phases {
		m.gauge("pool_machines", "Machines of the host pool by phase.", float64(n), "phase", string(phase))
	}
	m.gauge("pool_min_machines", "Minimum number of machines in the host pool.", float64(p.Min))
	m.gauge("pool_max_machines", "Maximum number of machines in the host pool.", float64(p.Max))
	m.gauge("pool_boot_seconds", "Time that the latest machine took to join; 0 before the first.", p.BootSeconds)
	m.gauge("pool_failure_streak", "Consecutive failed attempts to add a machine.", float64(m.Pool.Failures))
	// This is not a counter, because a shorter billing period lowers the time of running machines.
	m.gauge("pool_billed_seconds", "Time of all of the host pool's machines so far, each rounded up to the billing period.",
		p.HostHours*time.Hour.Seconds())
}
