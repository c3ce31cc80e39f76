package supervisor

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/balance"
	"github.com/supervisord/supervisord/supervisor/certs"
	"github.com/supervisord/supervisord/supervisor/engine"
	"github.com/supervisord/supervisord/supervisor/history"
	"github.com/supervisord/supervisord/supervisor/images"
	"github.com/supervisord/supervisord/supervisor/instances"
	"github.com/supervisord/supervisord/supervisor/internal/containers/unapplied"
	"github.com/supervisord/supervisord/supervisor/lead"
	"github.com/supervisord/supervisord/supervisor/membership"
	"github.com/supervisord/supervisord/supervisor/network"
	"github.com/supervisord/supervisord/supervisor/peer"
	"github.com/supervisord/supervisord/supervisor/release"
	"github.com/supervisord/supervisord/supervisor/session"
	"github.com/supervisord/supervisord/supervisor/statuspage"
	"github.com/supervisord/supervisord/supervisor/tasks"
)

// backend returns the daemon's implementation of the API.
func (s *Supervisor) backend() api.Backend {
	n := s.node
	releases := releaseBackend{n.releases, s.pullOverview(), s.awaitsProject, s.options.Config}
	previews := previewBackend{n.releases, s.pins()}
	return api.Backend{
		ClusterBackend:   n.cluster,
		HostBackend:      s,
		InstanceBackend:  instances.All{Host: s.options.Host, Local: s.instances(), Peers: n.peers},
		ReleaseBackend:   releases,
		AdoptionBackend:  n.candidates,
		TaskBackend:      n.orders(),
		LocationBackend:  n.orders(),
		CertBackend:      certs.NewAdmin(n.certs),
		TokenBackend:     s,
		CacheBackend:     s.caches(),
		HistoryBackend:   s.allHistory(),
		NotifyBackend:    n.notifier,
		UploadBackend:    s.engine,
		PreviewBackend:   previews,
		ProjectBackend:   projectBackend{releases, previews},
		MigrationBackend: migrationBackend{s},
	}
}

func (n *Node) orders() tasks.Orders {
	return tasks.Orders{Runner: n.tasks, Peers: n.peers}
}

// allHistory returns the history that all hosts have recorded.
func (s *Supervisor) allHistory() history.All {
	return history.All{Recorder: s.history, Peers: s.peers()}
}

func (s *Supervisor) pins() release.Pins {
	return release.Pins{Names: engine.Names{Engine: s.engine}, Log: s.options.Log.With("part", "images")}
}

func (s *Supervisor) unapplied() unapplied.Reporter {
	return unapplied.Reporter{Host: s.options.Host, Engine: s.engine, Log: s.options.Log.With("part", "settings")}
}

// pullOverview returns the images that hosts get.
func (s *Supervisor) pullOverview() images.Overview {
	return images.Overview{Host: s.options.Host, Cluster: s.replica, Here: &s.pulls, Peers: s.node.peers}
}

// Local implements api.HostBackend.
func (s *Supervisor) Local() api.Local {
	n := s.node
	round, own, lastRound := n.round(), n.ownHealth(), n.lastRound()
	if !lastRound.IsZero() {
		// The API reports times by the cluster clock.
		lastRound = s.replica.Now().Add(-time.Since(lastRound))
	}
	return api.Local{
		Host: s.options.Host, Version: s.options.Version, StartedAt: n.started, Facts: round.Facts,
		Stalled: own.Stalled, Receivers: n.notifier.Receivers(),
		Raft: s.raft(), Decisions: round.Decisions, Pending: round.Pending, Verdicts: round.Verdicts, LastRound: lastRound,
		Samples: round.Samples, Machine: own.Machine, Skew: round.Skew, Memory: round.Memory, FullAt: round.FullAt,
		Connected: n.cluster.Connected(), Members: membersOf(s.store),
		Links: linksOf(n.network), Names: own.Names, Metrics: own.Metrics, Traffic: n.observer.Totals(), Databases: round.Databases,
		Pool: round.Pool,
	}
}

// Reports implements api.HostBackend.
func (s *Supervisor) Reports() []api.HealthReport { return s.health.Reports() }

// raft returns this host's Raft status.
func (s *Supervisor) raft() api.Raft {
	st := s.store.Stats()
	leader := st.Leader
	c, _ := s.node.cluster.Current()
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
func (s *Supervisor) NewToken(ctx context.Context, ttl time.Duration, hosts int) (api.NewToken, error) {
	if s.member == nil {
		return api.NewToken{}, api.ErrClosedCluster
	}
	token, expires, err := membership.NewToken(ctx, s.node.cluster, ttl, hosts)
	if errors.Is(err, membership.ErrClosed) {
		err = api.ErrClosedCluster
	}
	if err != nil {
		return api.NewToken{}, err
	}
	return api.NewToken{ID: token.ID, Token: token.String(), Address: s.member.Record.Advertise, Expires: expires}, nil
}

// publicPage returns the public status page, which is served through nginx.
func (s *Supervisor) publicPage() *statuspage.Page {
	return &statuspage.Page{Cluster: s.replica, History: s.history, Now: s.replica.Now, Log: s.options.Log.With("part", "status page")}
}

// caches returns access to the nginx caches of all hosts.
func (s *Supervisor) caches() balance.Caches {
	c := balance.Caches{Host: s.options.Host, Here: s.balance}
	if p := s.peers(); p != nil {
		c.Peers = p
	}
	return c
}

// instances returns access to this host's instances.
func (s *Supervisor) instances() instances.Local {
	return instances.Local{
		Cluster: s.replica, Use: s.node.observer.Points, Tail: engineLogs(s.engine), Saved: s.logs,
		Nginx: s.balance.Logs, Serve: engine.Sessions{Engine: s.engine}.Serve, RunOnce: s.runOnce,
		Propose: s.node.cluster.Propose, Log: s.options.Log.With("part", "instances"),
	}
}

func (s *Supervisor) runOnce(ctx context.Context, o instances.OneOff, in <-chan session.Frame, out *session.Writer) (int, error) {
	return s.engine.OneOffs().Serve(ctx, engine.OneOff(o), in, out)
}

// services returns the services that a node offers to other hosts. images and
// logs come from Docker, and multi-host tests omit them.
func (n *Node) services(servers membership.Servers, images peer.Images, logs peer.Logs, cache peer.Cache) peer.Services {
	s := peer.Services{
		Log: n.cluster, Members: membership.Entrance{Cluster: n.cluster, Servers: servers}, Telemetry: n.observer,
		Leader: lead.Endpoint{Place: n.cluster, Leader: n.leader, Reported: n.reported},
		Images: images, Adoption: n.candidates, Logs: logs, Cache: cache,
	}
	// A nil pointer in an interface is not nil.
	if n.tasks != nil {
		s.Tasks, s.Data = n.tasks, tasks.Sender{Runner: n.tasks}
	}
	if n.owners != nil {
		s.Owners = n.owners
	}
	if n.frames != nil {
		s.Frames = n.frames
	}
	if n.certs != nil {
		s.Certs = n.certs
	}
	return s
}
