package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

type rig struct {
	cluster state.Cluster
	stale   bool
	applied portfilter.Rules
	failure error
	running map[string]bool
}

func (r *rig) start(t *testing.T, dir string) *Guard {
	return New(t.Context(), Options{
		Host: "a", StateDir: dir, Log: slog.New(slog.DiscardHandler),
		Current:   func() (state.Cluster, <-chan struct{}) { return r.cluster, nil },
		Connected: func() bool { return !r.stale },
		Apply:     func(rules portfilter.Rules) error { r.applied = rules; return r.failure },
		Bridges:   func(context.Context) (map[string]string, error) { return nil, nil },
		InUse:     func(context.Context) (map[string]bool, error) { return r.running, nil },
	})
}

func twoHosts() state.Cluster {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Server: "a", Address: "10.0.0.1"})
	c.Hosts = c.Hosts.Put("b", state.Host{Name: "b", Server: "b", Address: "10.0.0.2", Peer: "[fd00::2]:7946"})
	c.Instances = c.Instances.Put("i", state.Instance{ID: "i", Host: "a", Address: "10.0.0.1:4000"})
	return c
}

func TestStaleStateBlocksNoMember(t *testing.T) {
	dir := t.TempDir()
	r := &rig{cluster: twoHosts(), stale: true}
	g := r.start(t, dir)
	if _, ok := g.apply(); ok {
		t.Fatal("rules were applied before the members were known")
	}
	r.stale = false
	rules, _ := g.apply()
	if err := rules.Save(dir); err != nil {
		t.Fatal(err)
	}
	r = &rig{cluster: state.New(), stale: true}
	g = r.start(t, dir)
	g.permit(sighting{"new", netip.MustParseAddr("10.0.0.3")})
	g.apply()
	if got := fmt.Sprint(r.applied.Members["b"].Registered, r.applied.Members["new"].Observed, len(r.applied.Ports)); got != "[10.0.0.2 fd00::2] [10.0.0.3] 1" {
		t.Errorf("after a restart: %s", got)
	}
	r.stale = false
	if g.apply(); len(r.applied.Members) > 0 {
		t.Errorf("removed hosts are permitted: %v", r.applied.Members)
	}
}

func TestPortIsProtectedUntilItsContainerIsGone(t *testing.T) {
	r := &rig{cluster: twoHosts()}
	g := r.start(t, t.TempDir())
	g.apply()
	r.cluster = state.New()
	for _, running := range []bool{true, false} {
		r.running = map[string]bool{"i": running}
		err := g.Leave(t.Context())
		if _, protected := r.applied.Ports["i"]; protected != running || err != nil {
			t.Errorf("running %v: protected %v, error %v", running, protected, err)
		}
	}
}

func TestLaunchProtectsOnlyAFreePort(t *testing.T) {
	r := &rig{cluster: state.New(), failure: errors.ErrUnsupported}
	g := r.start(t, t.TempDir())
	other, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(other.Addr().String())
	l := agent.Launch{Instance: "i", HostIP: "127.0.0.1", HostPort: int(at.Port()), ContainerPort: 80}
	if err := g.protect(t.Context(), l); !errors.Is(err, agent.ErrPortTaken) || len(g.rules.Ports) > 0 {
		t.Errorf("another program's port: %v, %v", err, g.rules.Ports)
	}
	if err := errors.Join(other.Close(), g.protect(t.Context(), l)); err != nil || r.applied.Ports["i"].Published != at {
		t.Errorf("a free port: %v, %v", err, r.applied.Ports)
	}
	if !errors.Is(g.Err(), errors.ErrUnsupported) {
		t.Errorf("the kernel's failure is reported as %v", g.Err())
	}
}

func TestFormerAddressIsForgotten(t *testing.T) {
	old := netip.MustParseAddr("10.0.0.2")
	m := portfilter.Member{Reported: []netip.Addr{old}, Observed: []netip.Addr{old, netip.MustParseAddr("10.9.9.9")}}
	m = withReported(m, []netip.Addr{netip.MustParseAddr("10.1.0.2")})
	if got := fmt.Sprint(m.Reported, m.Observed); got != "[10.1.0.2] [10.9.9.9]" {
		t.Error(got)
	}
}

func TestInternalPortsOfAllHostsArePrivate(t *testing.T) {
	r := &rig{cluster: twoHosts()}
	r.cluster.Spec.Services = map[string]state.Service{"api": {Name: "api", Ingress: &lbconfig.Ingress{Port: 80, Internal: &lbconfig.Internal{}}}}
	for id, address := range map[string]string{"a": "10.0.0.1:4001", "b": "10.0.0.2:4000"} {
		r.cluster.Instances = r.cluster.Instances.Put(id, state.Instance{ID: id, Service: "api", Host: id, Address: address})
	}
	g := r.start(t, t.TempDir())
	for _, r.stale = range []bool{false, true} {
		if g.apply(); fmt.Sprint(r.applied.Private) != "[10.0.0.1:4001 10.0.0.2:4000]" {
			t.Errorf("stale %v: got %v", r.stale, r.applied.Private)
		}
		r.cluster = state.New()
	}
}

func TestOnlyMachinesOfAProviderProgramAreClosed(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("m", state.Host{Name: "m", Peer: "10.0.0.9:7946"}).Put("a", state.Host{Name: "a", Peer: "10.0.0.1:7946"})
	c.Machines = c.Machines.Put("m", state.Machine{Name: "m"})
	c.Spec.HostPool = &state.HostPool{}
	if got := publicPorts(nil, c, "m"); got != nil {
		t.Errorf("a machine with its provider's firewall: %v", got)
	}
	c.Spec.HostPool.Exec = []string{"pool"}
	if got := publicPorts(nil, c, "a"); got != nil {
		t.Errorf("a permanent host: %v", got)
	}
	closed := publicPorts(nil, c, "m")
	c.Spec.HostPool = nil
	if got := publicPorts(closed, c, "m"); !slices.Equal(got, []uint16{22, 7946}) {
		t.Errorf("a machine of a program: %v", got)
	}
}
