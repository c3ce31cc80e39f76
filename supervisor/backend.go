package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/instances"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/statuspage"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/supervisor/api"
)

// hostBackend has the methods of the API that concern this host, which are not part of the stable Daemon.
type hostBackend struct{ *Daemon }

// backend returns the daemon's implementation of the API.
func (s *Daemon) backend() server.Backend {
	n := s.node
	releases := releaseBackend{n.Releases, s.pullOverview(), s.awaitsProject, s.options.Config}
	previews := previewBackend{n.Releases, s.pins()}
	return server.Backend{
		ClusterBackend:   n.Cluster,
		HostBackend:      hostBackend{s},
		InstanceBackend:  instances.All{Host: s.options.Host, Local: s.instances(), Peers: n.Peers},
		ReleaseBackend:   releases,
		AdoptionBackend:  n.Candidates,
		TaskBackend:      n.Orders(),
		LocationBackend:  n.Orders(),
		CertBackend:      certs.NewAdmin(n.Certs),
		HelperBackend:    hostBackend{s},
		TokenBackend:     hostBackend{s},
		CacheBackend:     s.caches(),
		HistoryBackend:   s.allHistory(),
		NotifyBackend:    n.Notifier,
		UploadBackend:    s.engine,
		ReadinessBackend: n,
		PreviewBackend:   previews,
		ProjectBackend:   projectBackend{releases, previews},
		MigrationBackend: migrationBackend{s},
	}
}

// allHistory returns the history that all hosts have recorded.
func (s *Daemon) allHistory() history.All {
	return history.All{Recorder: s.history, Peers: s.peers()}
}

func (s *Daemon) pins() deploy.Pins {
	return deploy.Pins{Names: registry{s}, Log: s.options.Log.With("part", "images")}
}

func (s *Daemon) unapplied() upkeep.UnappliedReporter {
	return upkeep.UnappliedReporter{Host: s.options.Host, Engine: s.engine, Log: s.options.Log.With("part", "settings")}
}

// pullOverview returns the images that hosts get.
func (s *Daemon) pullOverview() images.Overview {
	return images.Overview{Host: s.options.Host, Cluster: s.replica, Here: &s.pulls, Peers: s.node.Peers}
}

// Local implements api.HostBackend.
func (s hostBackend) Local() api.Local {
	n := s.node
	round := n.Round()
	own := n.OwnHealth()
	lastRound := n.LastRound()
	if !lastRound.IsZero() {
		// The API reports times by the cluster clock.
		lastRound = s.replica.Now().Add(-time.Since(lastRound))
	}
	return api.Local{
		Host: s.options.Host, Version: s.options.Version, StartedAt: n.Started, Facts: round.Facts,
		Stalled: own.Stalled, Receivers: n.Notifier.Receivers(),
		Raft: s.raft(), Decisions: round.Decisions, Pending: round.Pending, Verdicts: round.Verdicts, LastRound: lastRound,
		Samples: round.Samples, Machine: own.Machine, Skew: round.Skew, Memory: round.Memory, FullAt: round.FullAt,
		Connected: n.Cluster.Connected(), Members: membersOf(s.store),
		Links: linksOf(n.Network), Names: own.Names, Metrics: own.Metrics, Traffic: n.Observer.Totals(), Databases: round.Databases,
		Pool: round.Pool, FailingRoutes: round.FailingRoutes, Connections: round.Connections,
	}
}

// Reports implements api.HostBackend.
func (s hostBackend) Reports() []api.HealthReport { return s.health.Reports() }

// raft returns this host's Raft status.
func (s *Daemon) raft() api.Raft {
	st := s.store.Stats()
	leader := st.Leader
	c, _ := s.node.Cluster.Current()
	if h, ok := c.HostOfServer(leader); ok {
		leader = h.Name
	}
	return api.Raft{IsLeader: st.IsLeader, Leader: leader, Term: st.Term, Commit: st.Commit, Applied: st.Applied}
}

func linksOf(n *network.Network) []api.Link {
	if n == nil {
		return nil
	}
	var out []api.Link
	for _, t := range n.Traffic() {
		out = append(out, api.Link{
			Service: t.Service, Open: t.Open, Total: t.Total, Failed: t.Failed, Sent: t.Sent, Received: t.Received,
			ConnectP95: t.ConnectP95.Seconds(), Problem: t.Problem,
		})
	}
	return out
}

func membersOf(store *raftstore.Store) []api.Member {
	var out []api.Member
	for _, m := range store.Members() {
		out = append(out, api.Member{Server: m.ID, Address: m.Address, Voter: m.Voter})
	}
	return out
}

// NewToken implements api.TokenBackend.
func (s hostBackend) NewToken(ctx context.Context, ttl time.Duration, hosts int) (api.NewToken, error) {
	if s.member == nil {
		return api.NewToken{}, api.ErrClosedCluster
	}
	token, expires, err := membership.NewToken(ctx, s.node.Cluster, ttl, hosts)
	if errors.Is(err, membership.ErrClosed) {
		err = api.ErrClosedCluster
	}
	if err != nil {
		return api.NewToken{}, err
	}
	return api.NewToken{ID: token.ID, Token: token.String(), Address: s.member.Record.Advertise, Expires: expires}, nil
}

// publicPage returns the public status page, which is served through nginx.
func (s *Daemon) publicPage() *statuspage.Page {
	return &statuspage.Page{Cluster: s.replica, History: s.history, Now: s.replica.Now, Log: s.options.Log.With("part", "status page")}
}

// caches returns access to the nginx caches of all hosts.
func (s *Daemon) caches() balance.Caches {
	c := balance.Caches{Host: s.options.Host, Here: s.balance}
	if p := s.peers(); p != nil {
		c.Peers = p
	}
	return c
}

// tryInInstance implements deploy.Releases.Try.
func (s *Daemon) tryInInstance(ctx context.Context, instance string, argv []string, input string) (int, error) {
	return instances.All{Host: s.options.Host, Local: s.instances(), Peers: s.node.Peers}.Try(ctx, instance, argv, input)
}

// declareSession implements instances.Local.Declare.
func (s *Daemon) declareSession(container string) (done func()) {
	for _, k := range s.node.Agent.Containers() {
		if k.ID == container {
			return s.sampler.Declare(k.PID, "exec")
		}
	}
	return func() {}
}

// instances returns access to this host's instances.
func (s *Daemon) instances() instances.Local {
	return instances.Local{
		Cluster: s.replica, Use: s.node.Observer.Points, Tail: engineLogs(s.engine), Saved: s.logs,
		Nginx: s.balance.Logs, Serve: docker.Sessions{Engine: s.engine}.Serve, Declare: s.declareSession, RunOnce: s.runOnce,
		Propose: s.node.Cluster.Propose, Log: s.options.Log.With("part", "instances"),
	}
}

func (s *Daemon) runOnce(ctx context.Context, o instances.OneOff, in <-chan session.Frame, out *session.Writer) (int, error) {
	return s.engine.OneOffs().Serve(ctx, docker.OneOff(o), in, out)
}
