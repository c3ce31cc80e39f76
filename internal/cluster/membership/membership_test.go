package membership

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
	"github.com/supervisord/supervisord/raftstore/pki"
	"github.com/supervisord/supervisord/raftstore/wire"
)

// firstHost is an initialized host that serves joins on loopback, without Raft.
type firstHost struct {
	mu             sync.Mutex
	c              state.Cluster
	dir            string
	address, token string
}

func (h *firstHost) Current() (state.Cluster, <-chan struct{}) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.c, nil
}

func (*firstHost) Now() time.Time        { return time.Now() }
func (*firstHost) LeaderAddress() string { return "" }
func (*firstHost) Settled() bool         { return true }

func (h *firstHost) Newest() (c state.Cluster, changed <-chan struct{}, borrowed bool) {
	c, changed = h.Current()
	return c, changed, false
}

func (h *firstHost) Propose(_ context.Context, cmds ...state.Command) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	var errs []error
	h.c, errs = state.Apply(h.c, h.c.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	return errors.Join(errs...)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func startFirstHost(t *testing.T) *firstHost {
	t.Helper()
	h, log := &firstHost{c: state.New(), dir: t.TempDir()}, slog.New(slog.DiscardHandler)
	invitation, err := Init(t.Context(), InitOptions{StateDir: h.dir, Host: "a", Advertise: "127.0.0.1", TokenTTL: time.Hour})
	must(t, err)
	record, err := Read(h.dir)
	must(t, err)
	must(t, h.Propose(t.Context(), state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Server: "a", Format: state.Format}))
	must(t, NewMember(Options{StateDir: h.dir, Record: *record, Cluster: h}).open(t.Context()))
	identity, err := pki.LoadIdentity(IdentityPath(h.dir))
	must(t, err)
	w, err := wire.Listen(wire.Options{Listen: "127.0.0.1:0", Advertise: record.Advertise, Identity: identity, Denied: NewDenylist(h).Denied, Log: log})
	must(t, err)
	var serving sync.WaitGroup
	serving.Go(func() { _ = w.Serve(t.Context(), http.NotFoundHandler(), NewJoinHandler(h, nil, log)) })
	t.Cleanup(func() {
		serving.Wait()
		must(t, w.Close())
	})
	h.address, h.token = w.Addr().String(), invitation.Token
	return h
}

func (h *firstHost) join(t *testing.T, dir, name, token string) error {
	_, err := Join(t.Context(), JoinOptions{StateDir: dir, Host: name, Advertise: "127.0.0.2", To: h.address, Token: token})
	return err
}

func TestInitMovesTheCAKeyIntoTheState(t *testing.T) {
	h := startFirstHost(t)
	record, err := Read(h.dir)
	must(t, err)
	if c, _ := h.Current(); record.Opening != nil || !record.First() || c.Authority.Key == "" {
		t.Errorf("the key is still in the record, or not in the state: %+v", record)
	}
	if _, err := Init(t.Context(), InitOptions{StateDir: h.dir, Advertise: "127.0.0.1"}); !errors.Is(err, ErrMember) {
		t.Errorf("a second init returns %v, want ErrMember", err)
	}
}

func TestJoin(t *testing.T) {
	h, dir := startFirstHost(t), t.TempDir()
	must(t, h.join(t, dir, "b", h.token))
	record, err := Read(dir)
	must(t, err)
	if record.Cluster != "c" || record.First() || record.Advertise != "127.0.0.2:7946" || record.Address != "127.0.0.2" {
		t.Errorf("the record is %+v", record)
	}
	if err := h.join(t, dir, "b", h.token); !errors.Is(err, ErrMember) {
		t.Errorf("a second join returns %v, want ErrMember", err)
	}
	for name, token := range map[string]string{"used": h.token, "malformed": "x", "another cluster's": startFirstHost(t).token} {
		dir := t.TempDir()
		if err := h.join(t, dir, "c", token); err == nil || !strings.Contains(err.Error(), "token") {
			t.Errorf("%s token: the error is %v", name, err)
		}
		if record, err := Read(dir); record != nil || err != nil {
			t.Errorf("%s token: a failed join left %+v, %v", name, record, err)
		}
	}
}

func TestRemovedHostLearnsOfItsRemoval(t *testing.T) {
	h, dir := startFirstHost(t), t.TempDir()
	must(t, h.join(t, dir, "b", h.token))
	server, err := raftstore.ServerID(dir)
	must(t, err)
	identity, err := pki.LoadIdentity(IdentityPath(dir))
	must(t, err)
	must(t, h.Propose(t.Context(), state.RegisterHost{Name: "b", Server: server, Format: state.Format}))
	if removed, err := wasRemoved(t.Context(), identity.CA, []string{h.address}, server); removed || err != nil {
		t.Errorf("a member: removed is %v, %v", removed, err)
	}
	must(t, h.Propose(t.Context(), state.RemoveHost{Name: "b"}))
	if !NewDenylist(h).Denied(wire.Peer{Server: server}) {
		t.Error("the removed host is not denied")
	}
	// The address of a former host may belong to another cluster by now.
	other := startFirstHost(t)
	must(t, other.Propose(t.Context(), state.RegisterHost{Name: "b", Server: server}, state.RemoveHost{Name: "b"}))
	if removed, err := wasRemoved(t.Context(), identity.CA, []string{other.address}, server); removed || err == nil {
		t.Errorf("another cluster: removed is %v, %v", removed, err)
	}
	if removed, err := wasRemoved(t.Context(), identity.CA, []string{other.address, h.address}, server); !removed || err != nil {
		t.Errorf("after the removal: removed is %v, %v", removed, err)
	}
}

func TestAdvertisedAddress(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1": "10.0.0.1:7946", "10.0.0.1:80": "10.0.0.1:80", "fd00::1": "[fd00::1]:7946",
		"0.0.0.0": "", "example.com": "", "10.0.0.1:0": "", "10.0.0.1:70000": "",
	} {
		if got, err := advertised(text, nil); got != want || (err == nil) != (want != "") {
			t.Errorf("advertised(%q) = %q, %v; want %q", text, got, err, want)
		}
	}
}

// restartedHost has an empty state until a given time.
type restartedHost struct {
	*firstHost
	settles time.Time
}

func (h restartedHost) Settled() bool { return !time.Now().Before(h.settles) }

func (h restartedHost) Current() (state.Cluster, <-chan struct{}) {
	if !h.Settled() {
		return state.New(), nil
	}
	return h.firstHost.Current()
}

func TestRestartedHostCatchesUpBeforeItChecksAToken(t *testing.T) {
	first := startFirstHost(t)
	synctest.Test(t, func(t *testing.T) {
		h := NewJoinHandler(restartedHost{first, time.Now().Add(15 * time.Second)}, nil, slog.New(slog.DiscardHandler))
		// The second request passes the check of the token, and fails the next one.
		for _, want := range []string{"has not caught up", "missing a server ID"} {
			if _, err := h.admit(t.Context(), admitBody{Token: first.token}); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
	})
}

func TestPoolHostNeitherVotesNorRecovers(t *testing.T) {
	c := state.Cluster{ID: "c"}
	name := c.MachinePrefix() + "mjq3k2xa"
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Server: "a"}).Put(name, state.Host{Name: name, Server: "pool"})
	c.Machines = c.Machines.Put(name, state.Machine{Name: name})
	servers := NewMember(Options{Cluster: &firstHost{c: c}}).VoterPolicy().Servers()
	if servers["a"].NeverVotes || !servers["pool"].NeverVotes {
		t.Errorf("the servers are %+v", servers)
	}
	dir := t.TempDir()
	must(t, Record{Cluster: c.ID, Host: name}.Write(dir))
	if _, err := Recoverable(RecoverOptions{StateDir: dir}); !errors.Is(err, errPoolHost) {
		t.Errorf("recovering on a pool host: %v", err)
	}
}
