package supervisor

import (
	"context"
	"errors"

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
		Open: p.openProvider, UserData: p.userData, HandOver: p.handOver, Probe: n.probePoolHost, Check: p.checkMachine,
	}
	if p.Tasks != nil {
		m.Fingerprint = p.Tasks.Machine
	}
	n.addLoop(m.Claim)
	n.addLeaderLoops(m.Lead)
}

// probePoolHost implements pool.Manager.Probe.
func (n *Node) probePoolHost(ctx context.Context, h state.Host) (ahead bool, err error) {
	if n.peers == nil {
		return false, errors.New("this host has no cluster port")
	}
	standing, err := n.peers.Standing(ctx, h.Peer)
	// The leader's index is read last, because it grows during the call.
	return err == nil && standing.Commit > n.cluster.Stats().LastIndex, err
}

// openProvider implements pool.Manager.Open.
func (s *Supervisor) openProvider(spec state.Spec, owner string) (pool.Provider, error) {
	if spec.HostPool.Hetzner != nil {
		return hetzner.Open(spec, owner)
	}
	return program.Provider{Command: spec.HostPool.Exec, Log: s.options.Log.With("part", "pool")}, nil
}
