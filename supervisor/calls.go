package supervisor

import (
	"context"
	"encoding/json"
	"io"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/host/instances"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// serveHosts serves other hosts and joining hosts.
func (s *Daemon) serveHosts(ctx context.Context) error {
	log := s.options.Log.With("part", "peer")
	calls := peer.NewServer(log)
	s.node.Serve(calls, s.store)
	s.serveImages(calls)
	s.serveInstances(calls)
	calls.ServeFiles(s.files)
	peer.Purge.Serve(calls, s.balance.Purge)
	peer.Strikes.Serve(calls, func(ctx context.Context, strikes string) (peer.None, error) {
		return peer.None{}, s.balance.Hear(ctx, strikes)
	})
	peer.Preflight.Serve(calls, s.preflightHere)
	peer.Fingerprints.Serve(calls, func(_ context.Context, names []string) (map[string]state.Fingerprint, error) {
		return s.project.host.Fingerprints(names), nil
	})
	peer.Check.Serve(calls, func(ctx context.Context, step peer.CheckStep) (peer.None, error) {
		return peer.None{}, s.checks.Step(ctx, step)
	})
	peer.Migrations.Serve(calls, func(ctx context.Context, order json.RawMessage, to, _ io.Writer) error {
		return s.sandbox.Serve(ctx, order, to)
	})
	sealKey := func(id string) []byte {
		key, err := s.keys.Key(id)
		if err != nil {
			return nil
		}
		return key
	}
	machines := pool.BootServer{Cluster: s.node.Cluster, Binary: s.binary, Log: log}
	joining := machines.Handler(membership.NewJoinHandler(s.node.Cluster, sealKey, log))
	return s.wire.Serve(ctx, s.withSources(calls.Handler(wire.Caller)), joining)
}

func (s *Daemon) serveImages(calls *peer.Server) {
	images := imageSource{s.engine, &s.pulls, s.imageCopies()}
	peer.Fetch.Serve(calls, func(ctx context.Context, q peer.ImageQuery) (peer.None, error) {
		return peer.None{}, images.Fetch(ctx, q.Image)
	})
	peer.Pulls.Serve(calls, func(context.Context, peer.None) ([]exchange.ImagePull, error) { return images.Pulls(), nil })
	peer.PullTag.Serve(calls, func(ctx context.Context, q peer.ImageQuery) (state.Pin, error) { return s.pull(ctx, q.Image) })
	peer.Image.Serve(calls, func(ctx context.Context, q peer.ImageQuery, to, _ io.Writer) error {
		return images.Save(ctx, q.Image, to)
	})
}

// serveInstances adds the calls for the logs, sessions and history of this host's instances.
func (s *Daemon) serveInstances(calls *peer.Server) {
	local := s.instances()
	peer.Logs.Serve(calls, local.Logs)
	calls.ServeSessions(local.Session)
	peer.SavedLogs.Serve(calls, func(ctx context.Context, _ peer.None, to, _ io.Writer) error {
		return instances.All{Host: s.options.Host, Local: local}.ExportLogs(ctx, to)
	})
	peer.Recorded.Serve(calls, s.history.Recorded)
	peer.Decided.Serve(calls, s.history.Decided)
	peer.Replay.Serve(calls, s.history.Replay)
}
