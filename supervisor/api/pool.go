package api

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Pool is the status of the host pool.
type Pool struct {
	Min int `json:"min"`
	Max int `json:"max"`
	// Removed means that the compose file no longer has the pool, whose machines are being deleted.
	Removed  bool          `json:"removed,omitempty"`
	Machines []PoolMachine `json:"machines"`
	// HostHours is the time of all machines so far, each rounded up to the billing period.
	HostHours float64 `json:"host_hours"`
	// CPUs, Memory and BootSeconds describe the machine that joined last.
	CPUs        float64 `json:"cpus,omitempty"`
	Memory      int64   `json:"memory_bytes,omitempty"`
	BootSeconds float64 `json:"boot_seconds,omitempty"`
	// Sentence explains the number of machines. Decision is omitted until the leader has made one.
	Sentence string             `json:"sentence"`
	Decision *plan.PoolDecision `json:"decision,omitempty"`
}

// PoolMachine is a machine of the host pool. While it is joined or draining, it is also a host
// with the same name.
type PoolMachine struct {
	Name string `json:"name"`
	// Phase is "requested", "joined", "draining" or "deleting". PhaseAt is its start, and Reason explains it.
	Phase     state.MachinePhase `json:"phase"`
	PhaseAt   time.Time          `json:"phase_at"`
	Reason    string             `json:"reason,omitempty"`
	Requested time.Time          `json:"requested"`
}

// PoolRehearsal is the response to POST /v1/hosts/rehearse. The machine's events after LastEvent
// report the progress.
type PoolRehearsal struct {
	Machine   string `json:"machine"`
	LastEvent uint64 `json:"last_event"`
	// LastCheck is the check that completes the rehearsal. It is omitted if a host is too old for checks.
	LastCheck state.MachineCheck `json:"last_check,omitempty"`
}

// pool returns nil if the cluster has neither a pool nor machines.
func (v view) pool() *Pool {
	spec := v.Spec.HostPool
	if spec == nil && v.Machines.Len() == 0 {
		return nil
	}
	p := &Pool{
		Removed: spec == nil, Machines: []PoolMachine{}, HostHours: v.PoolBilled(v.now).Hours(),
		CPUs: v.Pool.CPUs, Memory: v.Pool.Memory, BootSeconds: v.Pool.Boot.Seconds(), Sentence: v.poolSentence(),
	}
	if spec != nil {
		p.Min = spec.Min
		p.Max = spec.Max
		p.Decision = v.local.Pool
	}
	for m := range v.Machines.Values() {
		p.Machines = append(p.Machines, PoolMachine{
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
				return PoolRehearsal{Machine: e.Host, LastEvent: e.Seq - 1, LastCheck: last}, nil
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, &Error{
				Status:  http.StatusServiceUnavailable,
				Message: "the rehearsal has started, but this host is behind the leader", Hint: "run supervisord events to follow it",
			}
		}
	}
}

func (m metrics) poolMetrics(p *Pool) {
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
