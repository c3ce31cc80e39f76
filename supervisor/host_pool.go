package supervisor

import (
	"github.com/supervisord/supervisord/supervisor/internal/pool"
	"github.com/supervisord/supervisord/supervisor/internal/pool/hetzner"
	"github.com/supervisord/supervisord/supervisor/internal/pool/program"
	"github.com/supervisord/supervisord/supervisor/state"
)

// assemblePool adds the loops that manage the machines of the host pool.
func (n *Node) assemblePool(p Parts, log pool.Log) {
	if p.openProvider == nil {
		return
	}
	m := pool.Manager{
		Host: p.Self.Name, Cluster: n.cluster, Log: log, Logger: p.Logger.With("part", "pool"),
		Open: p.openProvider, UserData: p.userData, HandOver: p.handOver,
	}
	if p.Tasks != nil {
		m.Fingerprint = p.Tasks.Machine
	}
	n.addLoop(m.Claim)
	n.addLeaderLoops(m.Lead)
}

// openProvider implements pool.Manager.Open.
func (s *Supervisor) openProvider(spec state.Spec, cluster string) (pool.Provider, error) {
	if spec.HostPool.Hetzner != nil {
		return hetzner.Open(spec, cluster)
	}
	return program.Provider{Command: spec.HostPool.Exec, Log: s.options.Log.With("part", "pool")}, nil
}
