package node

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/data/tunnel"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/images"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/host/upkeep"
	"github.com/supervisord/supervisord/internal/ingress/certs"
	"github.com/supervisord/supervisord/internal/project/resolve"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
)

// longestInterval lets every loop run. The cleanup of certificates is hourly.
const longestInterval = time.Hour + time.Minute

func TestHostWithOldSnapshotAndNoLeaderRemovesNothing(t *testing.T) {
	withHost(t, func(h *testHost) {
		h.files = append(h.files, "mounted/new")
		h.outgrowState()
		h.start()
		h.expectRemovalsOnlyWithLeader()
	})
}

func TestOldSnapshotDoesNotReachNginx(t *testing.T) {
	withHost(t, func(h *testHost) {
		h.start()
		for _, hasLeader := range []bool{false, true} {
			h.log.hasLeader.Store(hasLeader)
			time.Sleep(time.Minute)
			if configured := len(h.nginx.Applied()) > 0; configured != hasLeader {
				h.t.Errorf("the host has a leader: %t, but nginx was configured: %t", hasLeader, configured)
			}
		}
	})
}

// Mounted files are exempt. A running daemon writes them from its own state, so they are never newer than that state.
func TestHostThatLosesItsLeaderRemovesNothing(t *testing.T) {
	withHost(t, func(h *testHost) {
		h.log.hasLeader.Store(true)
		h.start()
		time.Sleep(time.Minute)
		if !h.node.Cluster.Connected() {
			h.t.Fatal("the host has not caught up")
		}
		h.log.hasLeader.Store(false)
		time.Sleep(time.Minute)
		h.outgrowState()
		h.expectRemovalsOnlyWithLeader()
	})
}

// testHost runs the table with the real loops that remove something, on a fake Docker and a fake Raft log.
type testHost struct {
	*inventory
	t          *testing.T
	node       *Node
	log        *followerLog
	containers *agenttest.Engine
	nginx      *agenttest.Balancer
	dir        string
	// files lists the files in dir that the state does not need.
	files []string
}

func withHost(t *testing.T, test func(*testHost)) {
	objects := &inventory{}
	docker := httptest.NewServer(objects)
	defer docker.Close()
	synctest.Test(t, func(t *testing.T) {
		h := &testHost{
			inventory: objects, t: t, log: &followerLog{replica: replica.New()}, dir: t.TempDir(),
			files: []string{"tls/last-new.test", "images/new.json", "tunnels/sockets/new"},
		}
		h.containers = agenttest.New(agenttest.Options{Watch: func(d agenttest.Deed) {
			if d.Kind == agenttest.Stopping || d.Kind == agenttest.Removed {
				h.gone.Store("container", true)
			}
		}})
		c, _ := replicatest.New(t, "a").Current()
		sleeper := state.Service{Name: "wiki", Stateful: true, Idle: time.Minute, Container: state.Container{Image: "wiki:1-0123456789ab"}}
		c.Spec = state.Spec{Revision: 1, Services: map[string]state.Service{"wiki": sleeper}}
		c.Homes = c.Homes.Put("wiki", state.Home{Service: "wiki", Host: "b"})
		h.restore(c)
		h.assemble()
		h.addDaemonLoops("tcp://" + docker.Listener.Addr().String())
		test(h)
	})
}

func (h *testHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatal(err)
	}
}

func (h *testHost) path(name string) string { return filepath.Join(h.dir, name) }

func (h *testHost) restore(c state.Cluster) {
	var snapshot bytes.Buffer
	_, err := c.WriteTo(&snapshot)
	h.must(errors.Join(err, h.log.replica.Restore(&snapshot)))
}

func (h *testHost) assemble() {
	h.nginx = agenttest.NewBalancer(agenttest.BalancerOptions{})
	ports := func(int) ([]int, error) { return nil, nil }
	h.node = Assemble(Parts{
		Self: state.RegisterHost{Name: "a", Server: "a", Format: state.Format},
		Log:  h.log, Replica: h.log.replica, Logger: slog.New(slog.DiscardHandler),
		Engine: h.containers, Prober: h.containers, Sampler: noSamples{},
		Balance: h.nginx,
		File:    specsync.NewDiskFile(h.path("compose.yml"), h.dir),
		Certs:   &certs.CertifierOptions{Keys: seal.New(h.dir), NginxDir: h.dir, Challenges: &silentListener{closed: make(chan struct{})}},
		Network: &network.Options{Engine: fakeRelays{inventory: h.inventory}, Control: relay.Dirs(h.path("relays")), Ports: ports},
		Names: &names.Options{
			Engine: fakeBalancers{inventory: h.inventory}, Ports: func(int, bool) ([]int, error) { return nil, nil }, File: h.path("names"),
			Inbound: func(int, []netip.Addr) (int, error) { return 0, nil },
		},
		Tunnels: &tunnel.Options{Engine: fakeTunnels{inventory: h.inventory}, Root: h.path("tunnels")},
		Removal: []upkeep.RemovalStep{func(context.Context, state.Cluster, state.Project) error { return h.remove("project's volume") }},
	})
	h.t.Cleanup(func() { h.must(h.node.Close()) })
}

// addDaemonLoops adds the loops that need a real host, as package supervisor does.
func (h *testHost) addDaemonLoops(dockerHost string) {
	log := slog.New(slog.DiscardHandler)
	cli, err := docker.Dial(h.t.Context(), docker.Options{Host: dockerHost, Cluster: "tested", Log: log})
	h.must(err)
	h.t.Cleanup(func() { h.must(cli.Close()) })
	cluster := h.node.Cluster
	copies := &resolve.Copies{Host: "a", Cluster: cluster, Dir: h.path("mounted"), ProgramDir: h.path("programs"), Log: log}
	hold := func(context.Context, []string) error { return h.remove("volume holder") }
	l := &h.node.Loops
	l.AddStep("mounted files", follow.AnyState, copies.NewStep(cluster.Settled))
	l.AddStep("image collector", follow.Current, images.NewGC(cluster, func(context.Context, string) error { return h.remove("image") }, log).NewStep())
	l.AddStep("network collector", follow.Current, docker.NetworkGC{Engine: cli, Current: cluster.Current, Connected: cluster.Connected}.NewStep())
	l.AddStep("volumes of sleeping services", follow.Current, upkeep.KeptVolumes{Host: "a", Hold: hold, Log: log}.NewStep())
	l.AddStep("images of sleeping services", follow.Current, upkeep.KeptImages{Host: "a", Store: upkeep.ImageStore{Dir: h.path("images")}, Log: log}.NewStep())
	l.AddStep("host maintenance", follow.Current, maintenance.Host{Name: "a", Cluster: cluster, System: fakeSystem{inventory: h.inventory}, Log: log}.Step)
}

func (h *testHost) start() {
	stopped := make(chan error)
	go func() { stopped <- h.node.Run(h.t.Context(), nil) }()
	h.t.Cleanup(func() {
		if err := <-stopped; !errors.Is(err, context.Canceled) {
			h.t.Errorf("Run returned %v", err)
		}
	})
}

// outgrowState gives the host objects of every kind, and a state according to which all must go.
func (h *testHost) outgrowState() {
	h.filled.Store(true)
	h.containers.AddOwn(agent.Launch{Instance: state.InstanceID("new", 1, 1), Name: "new-1", Service: "new", Revision: "1"}, "")
	for _, name := range h.files {
		h.must(os.MkdirAll(filepath.Dir(h.path(name)), 0o700))
		h.must(os.WriteFile(h.path(name), nil, 0o600))
	}
	c, _ := h.log.replica.Current()
	c.Index++
	c.Spec = state.Spec{Revision: 2}
	c.Retired = []string{"new:1-0123456789ab"}
	c.Projects = c.Projects.Put("pr", state.Project{Name: "pr", Removal: state.ProjectRemoval{Index: c.Index, Volumes: true}})
	c.ProjectChanges++
	c.Maintenance = state.Maintenance{ID: c.Index, Hosts: []string{"a"}, Phase: state.MaintenanceRebooting, Boot: "1"}
	h.restore(c)
}

// expectRemovalsOnlyWithLeader checks that everything stays until a leader confirms the state, and is then removed.
func (h *testHost) expectRemovalsOnlyWithLeader() {
	kinds := []string{"container", "relay", "load balancer", "tunnel", "volume holder", "image", "network", "project's volume", "uptime"}
	for _, hasLeader := range []bool{false, true} {
		h.log.hasLeader.Store(hasLeader)
		time.Sleep(longestInterval)
		for _, kind := range kinds {
			if gone := !h.has(kind); gone != hasLeader {
				h.t.Errorf("the host has a leader: %t, but the %s is gone: %t", hasLeader, kind, gone)
			}
		}
		for _, name := range h.files {
			if _, err := os.Stat(h.path(name)); (err != nil) != hasLeader {
				h.t.Errorf("the host has a leader: %t, but the status of %s is: %v", hasLeader, name, err)
			}
		}
	}
}
