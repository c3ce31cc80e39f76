package node

import (
	"context"
	"encoding/json"
	"io"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/lead"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/state"
)

// Orders returns the component that accepts orders for tasks.
func (n *Node) Orders() tasks.Orders {
	return tasks.Orders{Runner: n.Tasks, Peers: n.Peers}
}

// Serve adds the calls that a node's components respond to. A call is missing if its component is.
func (n *Node) Serve(s *peer.Server, servers membership.Servers) {
	n.serveState(s)
	s.ServeEntries(membership.Entrance{Cluster: n.Cluster, Servers: servers}.Enter)
	n.serveMeasurements(s)
	if n.Tasks != nil {
		peer.Tasks.Serve(s, func(context.Context, peer.None) ([]exchange.TaskProgress, error) { return n.Tasks.Progress(), nil })
		peer.Data.Serve(s, func(ctx context.Context, o exchange.DataOrder, to, _ io.Writer) error {
			return tasks.Sender{Runner: n.Tasks}.Send(ctx, peer.Caller(ctx), o, to)
		})
		peer.BackupFile.Serve(s, func(ctx context.Context, o exchange.BackupFileOrder, to, _ io.Writer) error {
			return tasks.Sender{Runner: n.Tasks}.SendBackupFile(ctx, peer.Caller(ctx), o, to)
		})
	}
	if n.Candidates != nil {
		peer.Candidates.Serve(s, func(ctx context.Context, q peer.CandidatesQuery) ([]state.Candidate, error) {
			return n.Candidates.Here(ctx, q.Named)
		})
	}
	if n.Certs != nil {
		peer.Key.Serve(s, func(ctx context.Context, q peer.KeyQuery) ([]byte, error) { return n.Certs.Key(ctx, q.ID) })
		peer.Rehearse.Serve(s, func(ctx context.Context, o peer.RehearseOrder) (exchange.Rehearsal, error) {
			return n.Certs.Rehearse(ctx, o.Names)
		})
	}
}

func (n *Node) serveState(s *peer.Server) {
	peer.Propose.Serve(s, func(ctx context.Context, proposal json.RawMessage) (exchange.Receipt, error) {
		return n.Cluster.Accept(ctx, proposal)
	})
	peer.Standing.Serve(s, func(ctx context.Context, _ peer.None) (exchange.Standing, error) { return n.Cluster.Standing(ctx) })
	peer.Newer.Serve(s, peer.StateLender{BorrowerCluster: n.Cluster}.Newer)
	peer.State.Serve(s, func(_ context.Context, _ peer.None, to, _ io.Writer) error { return n.Cluster.Lend(to) })
	if n.StateCheck != nil {
		peer.Checksums.Serve(s, n.StateCheck.Checksums)
	}
}

func (n *Node) serveMeasurements(s *peer.Server) {
	leader := lead.Endpoint{Place: n.Cluster, Leader: n.Leader, Reported: n.reported}
	s.ServeReports(leader.Report)
	s.ServeRounds(leader.Round)
	peer.Points.Serve(s, n.Observer.Points)
	peer.Recall.Serve(s, func(ctx context.Context, q peer.RecallQuery) (exchange.Memory, error) {
		return n.Observer.Recall(ctx, q.Span)
	})
	if n.frames != nil {
		peer.Frames.Serve(s, func(ctx context.Context, q peer.FramesQuery) (exchange.Memory, error) {
			return n.frames.After(ctx, q.Newest)
		})
	}
	if n.owners != nil {
		peer.Owners.Serve(s, n.owners.Owners)
	}
	peer.Limits.Serve(s, n.limiter.Decide)
	if n.requests != nil {
		peer.LongRequests.Serve(s, func(context.Context, peer.None) (map[string]int, error) { return n.requests.local() })
	}
}
