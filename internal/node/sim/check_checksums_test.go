package sim

import (
	"bytes"
	"context"

	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/state"
)

// Checksums also checks that the hosts find no difference, whatever they have replayed or restored.
func (p simPeers) Checksums(ctx context.Context, address string, q peer.ChecksumQuery) (state.Checksums, error) {
	theirs, err := p.Client.Checksums(ctx, address, q)
	if process := p.from.process.Load(); len(theirs) > 0 && process != nil {
		if c, _ := process.node.Cluster.Current(); c.Index == q.Index {
			p.from.sim.expectChecksums(c, theirs, "the state of "+address)
		}
	}
	return theirs, err
}

// checksumsSurviveSnapshot checks that a host which restores c would find no difference.
func (s *sim) checksumsSurviveSnapshot(c state.Cluster) {
	var snapshot bytes.Buffer
	var restored state.Cluster
	sums, err := c.Checksums()
	if err == nil {
		_, err = c.WriteTo(&snapshot)
	}
	if err == nil {
		restored, err = state.Read(&snapshot)
	}
	if err != nil {
		s.violated("7 the log: entry %d: %v", c.Index, err)
		return
	}
	s.expectChecksums(restored, sums, "a snapshot")
}

func (s *sim) expectChecksums(c state.Cluster, want state.Checksums, what string) {
	got, err := c.Checksums()
	if parts := got.Differences(want); err != nil || len(parts) > 0 {
		s.violated("7 the log: at entry %d, %s has other checksums for %v: %v", c.Index, what, parts, err)
	}
}
