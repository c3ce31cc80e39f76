package supervisor

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/cluster/seal"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/project/specsync"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// testHost is a host with a real Raft log, real certificates and a real
// loopback port. Its engine and nginx are in-memory fakes.
type testHost struct {
	t      *testing.T
	name   string
	dir    string
	engine *agenttest.Engine

	// equip modifies the daemon's parts before each start. adapt modifies its
	// node before it runs. Either may be nil.
	equip func(*node.Parts)
	adapt func(*node.Node)

	node   *node.Node
	store  *raftstore.Store
	wire   *wire.Wire
	cancel context.CancelFunc
	ended  chan error
}

func freeAddress(t *testing.T) string { return testenv.FreeAddress(t) }

func newTestHost(t *testing.T, name string) *testHost {
	return &testHost{t: t, name: name, dir: t.TempDir(), engine: agenttest.New(agenttest.Options{Host: name})}
}

// start runs the daemon from its state directory, as Daemon does.
func (h *testHost) start() {
	h.t.Helper()
	m, err := membership.Read(h.dir)
	if err != nil || m == nil {
		h.t.Fatalf("%s is no member: %v", h.name, err)
	}
	log := slog.New(slog.DiscardHandler)
	r := replica.New()
	identity, err := pki.LoadIdentity(membership.IdentityPath(h.dir))
	if err != nil {
		h.t.Fatal(err)
	}
	denied := membership.NewDenylist(r)
	h.wire, err = wire.Listen(wire.Options{Listen: m.Advertise, Advertise: m.Advertise, Identity: identity, Denied: denied.Denied, Log: log})
	if err != nil {
		h.t.Fatal(err)
	}
	config := raftstore.Config{Dir: h.dir, Transport: h.wire.Transport(), Logger: log}
	h.store, err = raftstore.Open(h.t.Context(), config, r)
	if err != nil {
		h.t.Fatal(err)
	}
	denied.Use(h.store)
	if h.store.Fresh() && m.First() {
		if err := h.store.Bootstrap(h.t.Context()); err != nil {
			h.t.Fatal(err)
		}
	}
	p := node.Parts{
		Self:   state.RegisterHost{Name: m.Host, Server: h.store.ID(), Peer: m.Advertise, Address: m.Address, CPUs: 2, Memory: 1 << 30, Format: state.Format},
		Listen: []string{"80"}, Status: "127.0.0.1:9371", Grace: plan.DefaultGrace,
		Log: h.store, Replica: r, Peers: peer.NewClient(h.wire.Client()),
		Engine: h.engine, Balance: agenttest.NewBalancer(agenttest.BalancerOptions{Name: h.name}), Prober: h.engine,
		Sampler: noSamples{}, Logger: log, File: specsync.NewDiskFile(h.dir+"/docker-compose.prod.yml", h.dir),
	}
	if h.equip != nil {
		h.equip(&p)
	}
	h.node = node.Assemble(p)
	if h.adapt != nil {
		h.adapt(h.node)
	}
	member := membership.NewMember(membership.Options{
		StateDir: h.dir, Record: *m, Self: p.Self, Cluster: h.node.Cluster, Store: h.store, Peers: p.Peers, Identity: h.wire, Log: log,
	})
	ctx, cancel := context.WithCancel(h.t.Context())
	h.cancel, h.ended = cancel, make(chan error, 1)
	go func() { h.ended <- h.run(ctx, member) }()
	h.t.Cleanup(h.stop)
}

// run runs the components of a member's daemon.
func (h *testHost) run(ctx context.Context, member *membership.Member) error {
	log := slog.New(slog.DiscardHandler)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return h.node.Run(ctx, nil) })
	g.Go(func() error { return member.Run(ctx) })
	g.Go(func() error {
		sealKey := func(id string) []byte {
			key, err := seal.New(h.dir).Key(id)
			if err != nil {
				return nil
			}
			return key
		}
		calls := peer.NewServer(log)
		h.node.Serve(calls, h.store)
		return h.wire.Serve(ctx, calls.Handler(wire.Caller), membership.NewJoinHandler(h.node.Cluster, sealKey, log))
	})
	g.Go(func() error {
		return h.store.WhileLeader(ctx, func(ctx context.Context) error {
			if c, _ := h.node.Cluster.Current(); c.ID == "" {
				if err := h.node.Cluster.Propose(ctx, state.CreateCluster{ID: "tested"}); err != nil {
					return err
				}
			}
			<-ctx.Done()
			return ctx.Err()
		})
	})
	return g.Wait()
}

// stop stops the daemon without notifying the other hosts.
func (h *testHost) stop() {
	if h.node == nil {
		return
	}
	h.cancel()
	if err := h.store.Close(context.Background()); err != nil {
		h.t.Errorf("close %s: %v", h.name, err)
	}
	<-h.ended
	if err := errors.Join(h.node.Close(), h.wire.Close()); err != nil {
		h.t.Errorf("close %s: %v", h.name, err)
	}
	h.node = nil
}

type noSamples struct{}

func (noSamples) Sample(context.Context, time.Time, []sample.Target) ([]autoscale.Sample, error) {
	return nil, nil
}

// eventually waits in real time until is returns "".
func eventually(t *testing.T, what string, is func() string) {
	t.Helper()
	wait.Until(t, what, wait.Reason(is))
}

func (h *testHost) sees(voters, servers int) string {
	members := h.store.Members()
	v := 0
	for _, m := range members {
		if m.Voter {
			v++
		}
	}
	c, _ := h.node.Cluster.Current()
	if v != voters || len(members) != servers || !h.node.Cluster.Connected() || c.ID == "" {
		return fmt.Sprintf("%s sees %d voters of %d servers, connected %v, cluster %q", h.name, v, len(members), h.node.Cluster.Connected(), c.ID)
	}
	return ""
}

// form creates a three-host cluster.
func form(t *testing.T) []*testHost {
	t.Helper()
	return formOf(t, newTestHost(t, "a"), newTestHost(t, "b"), newTestHost(t, "c"))
}

func formOf(t *testing.T, hosts ...*testHost) []*testHost {
	t.Helper()
	invitation, err := membership.Init(t.Context(), membership.InitOptions{StateDir: hosts[0].dir, Host: "a", Advertise: freeAddress(t), TokenTTL: time.Hour, TokenHosts: len(hosts)})
	if err != nil {
		t.Fatal(err)
	}
	hosts[0].start()
	eventually(t, "the first host alone", func() string { return hosts[0].sees(1, 1) })
	for _, h := range hosts[1:] {
		var err error
		eventually(t, h.name+" joins", func() string {
			// The token becomes valid shortly after the start.
			if _, err = membership.Join(t.Context(), membership.JoinOptions{StateDir: h.dir, Host: h.name, Advertise: freeAddress(t), To: invitation.Address, Token: invitation.Token}); err != nil {
				return err.Error()
			}
			return ""
		})
		h.start()
	}
	for _, h := range hosts {
		eventually(t, "three voters", func() string { return h.sees(3, 3) })
	}
	return hosts
}

func leading(t *testing.T, hosts []*testHost) (leader *testHost, others []*testHost) {
	t.Helper()
	eventually(t, "somebody leads", func() string {
		leader, others = nil, nil
		for _, h := range hosts {
			switch {
			case h.node == nil:
			case h.store.Stats().IsLeader:
				leader = h
			default:
				others = append(others, h)
			}
		}
		if leader == nil {
			return "nobody leads"
		}
		return ""
	})
	return leader, others
}

func TestThreeHostsFormAClusterAndOneMayDie(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	hosts := form(t)
	leader, others := leading(t, hosts)

	// A follower's proposal goes to the leader, and is applied on the follower
	// by the time it returns.
	var err error
	eventually(t, "the proposal is committed", func() string {
		err = others[0].node.Cluster.Propose(t.Context(), state.DrainHost{Name: "a"}, state.DrainHost{Name: "nobody"})
		if err != nil && !errors.Is(err, state.ErrRefused) {
			return err.Error()
		}
		return ""
	})
	refused, ok := errors.AsType[state.Refusals](err)
	if !ok || refused[0] != nil || !errors.Is(refused[1], state.ErrRefused) || !strings.Contains(refused[1].Error(), `"nobody" is not part`) {
		t.Fatalf("proposed on %s: %v", others[0].name, err)
	}
	c, _ := others[0].node.Cluster.Current()
	if a, _ := c.Hosts.Get("a"); !a.Draining {
		t.Error("the proposer's own host does not have what it proposed")
	}

	leader.stop()
	next, _ := leading(t, others)
	propose(t, next, state.DrainHost{Name: "a", Off: true})
	leader.start()
	for _, h := range hosts {
		eventually(t, "three again", func() string { return h.sees(3, 3) })
	}
	eventually(t, leader.name+" catches up", func() string {
		c, _ := leader.node.Cluster.Current()
		if a, _ := c.Hosts.Get("a"); a.Draining {
			return "it has the old state"
		}
		return ""
	})
}

// The Raft log advances without the first host, which has no join address to
// fall back on.
func TestTheFirstHostReturnsAfterALongAbsence(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	hosts := form(t)
	first, server := hosts[0], hosts[0].store.ID()
	first.stop()
	eventually(t, "the log goes on without it", func() string {
		leader, _ := leading(t, hosts[1:])
		if err := leader.store.Remove(t.Context(), server); err != nil {
			return err.Error()
		}
		return ""
	})
	// A leader makes one last attempt to reach a server that it has removed.
	leader, _ := leading(t, hosts[1:])
	leader.stop()
	leader.start()
	first.start()
	for _, h := range hosts {
		eventually(t, "three again", func() string { return h.sees(3, 3) })
	}
}

func TestRemovedHostStopsAndCannotRejoin(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	hosts := form(t)
	leader, others := leading(t, hosts)
	// The leader is the host being removed, so it transfers the leadership
	// first.
	propose(t, others[0], state.RemoveHost{Name: leader.name})
	select {
	case err := <-leader.ended:
		leader.ended <- err
		if !errors.Is(err, membership.ErrLeft) {
			t.Fatalf("the removed host ended with %v, want ErrLeft", err)
		}
	case <-time.After(wait.Limit):
		t.Fatal("the removed host goes on")
	}
	leader.stop()
	for _, h := range others {
		eventually(t, "one voter of two", func() string { return h.sees(1, 2) })
	}
	leader.start()
	defer leader.stop()
	time.Sleep(2 * time.Second)
	for _, h := range others {
		if why := h.sees(1, 2); why != "" {
			t.Errorf("after the removed host came back: %s", why)
		}
	}
}

func TestRecoverSingleHostAfterQuorumLoss(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	hosts := form(t)
	propose(t, hosts[2], state.DrainHost{Name: "b"})
	eventually(t, "a has it", func() string {
		c, _ := hosts[0].node.Cluster.Current()
		if b, _ := c.Hosts.Get("b"); !b.Draining {
			return "not there"
		}
		return ""
	})
	if _, err := membership.Recover(t.Context(), membership.RecoverOptions{StateDir: hosts[0].dir, Log: slog.New(slog.DiscardHandler)}, replica.New()); !errors.Is(err, raftstore.ErrLocked) {
		t.Fatalf("recover a daemon that runs: %v, want ErrLocked", err)
	}
	for _, h := range hosts {
		h.stop()
	}
	got, err := membership.Recover(t.Context(), membership.RecoverOptions{StateDir: hosts[0].dir, Log: slog.New(slog.DiscardHandler)}, replica.New())
	if err != nil || got.Host != "a" || strings.Join(got.Lost, " ") != "b c" || got.Index == 0 {
		t.Fatalf("recovered %+v: %v", got, err)
	}
	hosts[0].start()
	eventually(t, "a leads alone", func() string { return hosts[0].sees(1, 1) })
	c, _ := hosts[0].node.Cluster.Current()
	if b, _ := c.Hosts.Get("b"); !b.Draining || c.Hosts.Len() != 3 {
		t.Errorf("invariant: the state was lost: %+v", b)
	}
}

func TestRejectedJoinGivesReason(t *testing.T) {
	t.Parallel()
	a := newTestHost(t, "a")
	invitation, err := membership.Init(t.Context(), membership.InitOptions{StateDir: a.dir, Host: "a", Advertise: freeAddress(t), TokenTTL: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := membership.Init(t.Context(), membership.InitOptions{StateDir: a.dir, Host: "a"}); !errors.Is(err, membership.ErrMember) {
		t.Errorf("init twice: %v, want ErrMember", err)
	}
	a.start()
	eventually(t, "the first host alone", func() string { return a.sees(1, 1) })
	token, err := pki.ParseToken(invitation.Token)
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the token is in force", func() string {
		if c, _ := a.node.Cluster.Current(); c.Tokens.Len() == 0 {
			return "not there"
		}
		return ""
	})
	other := pki.NewToken(token.Fingerprint)
	foreign, err := pki.NewAuthority("other", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	print, err := pki.Fingerprint(foreign.Cert)
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		host, token, want string
	}{
		"no token":                   {"b", "hello", "invalid join token"},
		"another secret":             {"b", pki.Token{ID: token.ID, Secret: other.Secret, Fingerprint: token.Fingerprint}.String(), "the token is not valid"},
		"an unknown token":           {"b", other.String(), "the token is not valid"},
		"belongs to another cluster": {"b", pki.Token{ID: token.ID, Secret: token.Secret, Fingerprint: print}.String(), "not belong to the cluster"},
		"a name that is used":        {"a", invitation.Token, `host "a" already exists`},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := membership.Join(t.Context(), membership.JoinOptions{StateDir: t.TempDir(), Host: tc.host, Advertise: freeAddress(t), To: invitation.Address, Token: tc.token})
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
		})
	}
	propose(t, a, state.RevokeToken{ID: token.ID})
	if _, err := membership.Join(t.Context(), membership.JoinOptions{StateDir: t.TempDir(), Host: "b", Advertise: freeAddress(t), To: invitation.Address, Token: invitation.Token}); err == nil || !strings.Contains(err.Error(), "the token is not valid") {
		t.Errorf("with a revoked token: %v", err)
	}
}
