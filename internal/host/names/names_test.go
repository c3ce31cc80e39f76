package names

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

func address(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(n)}) }

// summary writes a configuration with the last byte of each address.
func summary(c vip.Config) string {
	short := func(all []vip.Target) (out []byte) {
		for _, t := range all {
			out = append(out, t[0].As4()[3])
		}
		return out
	}
	text := fmt.Sprint("tcp", short(c.TCP), " other", short(c.Other))
	for _, p := range c.Ports {
		text += fmt.Sprintf(" %d%v", p.Port, short(p.Targets))
	}
	return text
}

func TestConfigure(t *testing.T) {
	m := func(n int, r rank, ports ...int) member {
		return member{target: vip.Target{address(n)}, rank: r, ports: ports}
	}
	proxy := func(r rank, remote int) member { p := m(9, r, 80); p.remote = remote; return p }
	for _, tc := range []struct {
		name    string
		members []member
		want    string
	}{
		{"ready only", []member{m(1, healthy, 80), m(2, healthy, 80), m(3, starting, 80), m(4, draining, 80), m(5, unhealthy, 80)}, "tcp[1 2] other[1 2]"},
		{"all unhealthy", []member{m(1, unhealthy, 80), m(2, starting, 80)}, "tcp[1] other[1]"},
		{"none ready", []member{m(1, starting), m(2, draining, 80)}, "tcp[1] other[1]"},
		{"the last one drains", []member{m(1, draining, 80)}, "tcp[] other[]"},
		{"ready but not listening", []member{m(1, healthy, 80), m(2, healthy)}, "tcp[1 2] other[1 2] 80[1]"},
		{"the successor is not listening", []member{m(1, draining, 80, 90), m(2, healthy, 90)}, "tcp[2] other[2] 80[1]"},
		{"nor on a high port", []member{m(1, draining, 50051), m(2, healthy)}, "tcp[2] other[2] 50051[1]"},
		{"a random port holds nothing up", []member{m(1, draining, 80, 40001), m(2, healthy, 80, 40002)}, "tcp[2] other[2]"},
		{"other hosts get their share of TCP", []member{m(1, healthy, 80), proxy(healthy, 2)}, "tcp[1 9 9] other[1]"},
		{"other hosts are unreachable", []member{m(1, healthy, 80), proxy(holding, 1)}, "tcp[1] other[1]"},
		{"the successor's host is not linked yet", []member{m(1, draining, 80), {rank: holding, remote: 1, expected: true}}, "tcp[] other[] 80[1]"},
		{"the proxy holds clients until the instance listens", []member{m(1, starting), proxy(holding, 1)}, "tcp[1] other[1] 80[9]"},
	} {
		if got := summary(configure(tc.members)); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}

// host is a cluster of one host and its engine. Load balancers get addresses from 100 up.
type host struct {
	*Names
	t *testing.T

	mu          sync.Mutex
	state       state.Cluster
	partitioned bool
	unlisted    bool
	containers  []Local
	inbound     int
	// warming is the PID of a container that does not listen yet.
	warming     int
	noRedirects bool
	noRules     bool
	started     int
	removed     int
	running     map[string]*fakeBalancer
	redirected  map[string][]vip.Redirect
}

type fakeBalancer struct {
	Container
	address netip.Addr
	config  vip.Config
	// connected is set while its connector runs.
	connected bool
}

func newHost(t *testing.T) *host {
	h := &host{t: t, state: state.New(), running: map[string]*fakeBalancer{}, redirected: map[string][]vip.Redirect{}}
	h.state.ID, h.state.Spec.Services = "c1", map[string]state.Service{}
	for _, name := range []string{"web", "proxy"} {
		h.state.Spec.Services[name] = state.Service{Name: name, Container: state.Container{Networks: []state.Attachment{{Network: "front", Aliases: []string{name}}}}}
	}
	h.restart(filepath.Join(t.TempDir(), "redirects.json"))
	return h
}

type noRelays struct{}

func (noRelays) Proxy(context.Context, string) (Proxy, bool) { return Proxy{}, false }
func (noRelays) Addresses() []netip.Addr                     { return nil }

// restart replaces the daemon.
func (h *host) restart(file string) {
	h.Names = New(Options{
		Host: "a", Cluster: h, Engine: h, Connectors: h, File: file, Log: slog.New(slog.DiscardHandler),
		Prepare:    func(context.Context, state.Spec) error { return nil },
		Containers: func() ([]Local, bool) { return h.containers, !h.unlisted },
		Ports:      h.listening,
		Inbound:    func(int, []netip.Addr) (int, error) { h.inbound = max(0, h.inbound-1); return h.inbound, nil },
		Relays:     noRelays{},
	})
}

func (h *host) Current() (state.Cluster, <-chan struct{}) { return h.state, nil }
func (h *host) Connected() bool                           { return !h.partitioned }

func (h *host) listening(pid int, _ bool) ([]int, error) {
	if pid == h.warming {
		return nil, nil
	}
	return []int{80}, nil
}

func (h *host) List(context.Context) (all []Container, err error) {
	for _, b := range h.running {
		all = append(all, b.Container)
	}
	return all, nil
}

func (h *host) Start(_ context.Context, b Balancer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running[b.Service] = &fakeBalancer{Container: Container{b, true}, address: address(100 + h.started)}
	h.started++
	return nil
}

func (h *host) Connect(_ context.Context, b Balancer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.running[b.Service].connected = true
	return nil
}

func (h *host) Remove(_ context.Context, b Balancer) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.running, b.Service)
	h.removed++
	return nil
}

func (h *host) Apply(_ context.Context, b Balancer, c vip.Config) ([]netip.Prefix, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	k := h.running[b.Service]
	switch {
	case k == nil || !k.Running:
		return nil, fmt.Errorf("%s is not running", b.Service)
	case h.noRules:
		return nil, vip.ErrRules
	}
	k.config = c
	return []netip.Prefix{netip.PrefixFrom(k.address, 24)}, nil
}

func (h *host) Redirect(_ context.Context, container string, all []vip.Redirect) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.noRedirects {
		return vip.ErrRules
	}
	h.redirected[container] = all
	return nil
}

// put sets the phase of the instance "SERVICE-N", whose container has address N.
func (h *host) put(service string, n int, phase state.Phase, balanced bool) {
	id := fmt.Sprintf("%s-%d", service, n)
	h.remove(id)
	h.state.Instances = h.state.Instances.Put(id, state.Instance{ID: id, Service: service, Host: "a", Phase: phase})
	if phase != state.Assigned {
		h.containers = append(h.containers, Local{Instance: id, Container: id, Service: service, PID: n, Addresses: []netip.Addr{address(n)}, Balanced: balanced})
	}
}

func (h *host) remove(id string) {
	h.state.Instances = h.state.Instances.Delete(id)
	h.containers = slices.DeleteFunc(h.containers, func(l Local) bool { return l.Instance == id })
}

// expect runs the loops until they settle, and checks the load balancers and redirects.
func (h *host) expect(when, want string) {
	h.t.Helper()
	var errs []error
	for range 3 {
		for _, b := range h.balancers {
			// The next check is due.
			b.confirmed = time.Time{}
		}
		errs = []error{h.routeAll(h.t.Context()), h.reconcile(h.t.Context()), h.redirect(h.t.Context())}
	}
	var got []string
	for _, name := range slices.Sorted(maps.Keys(h.running)) {
		got = append(got, name+" "+summary(h.running[name].config))
	}
	for _, client := range slices.Sorted(maps.Keys(h.redirected)) {
		for _, r := range h.redirected[client] {
			got = append(got, fmt.Sprintf("%s %d>%d", client, r.From.As4()[3], r.To.As4()[3]))
		}
	}
	if text := strings.Join(got, "; "); text != want || slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
		h.t.Fatalf("%s:\ngot  %s\nwant %s\nerrors: %v", when, text, want, errs)
	}
}

// upgraded returns a host whose containers have their names, and whose second web instance is balanced.
func upgraded(t *testing.T) *host {
	h := newHost(t)
	h.put("web", 1, state.Ready, false)
	h.put("proxy", 2, state.Ready, false)
	h.expect("after an upgrade", "")
	h.put("web", 3, state.Assigned, false)
	h.expect("before the next instance starts", "web tcp[1] other[1]; proxy-2 1>100")
	h.put("web", 3, state.Ready, true)
	return h
}

func TestClientsOfFormerAddressesAreRedirected(t *testing.T) {
	h := upgraded(t)
	h.remove("web-1")
	h.expect("after the old instance is gone", "web tcp[3] other[3]; proxy-2 1>100")

	h.restart(h.File)
	h.running["web"].Running = false
	h.expect("after the load balancer died while the daemon was down", "web tcp[3] other[3]; proxy-2 1>101; proxy-2 100>101")

	h.put("store", 1, state.Ready, false)
	h.expect("after another service took the address and port", "web tcp[3] other[3]; proxy-2 100>101")
}

func TestReturnedContainersLoseRedirectsBeforeTheLoadBalancerIsRemoved(t *testing.T) {
	h := upgraded(t)
	h.remove("web-3")
	h.expect("before the return", "web tcp[1] other[1]; proxy-2 1>100")
	h.state.Adoptions = h.state.Adoptions.Put("web", state.ServiceAdoption{Service: "web", State: state.AdoptionReturned})
	h.remove("web-1")
	h.remove("proxy-2")
	if err := h.reconcile(t.Context()); err != nil || h.routeAll(t.Context()) != nil || h.running["web"] == nil || len(h.running["web"].config.TCP) != 1 {
		t.Fatalf("the load balancer stopped working while a client was redirected to it: %v", err)
	}
	h.expect("after the return", "")
}

func TestRestartedDaemonChangesNothingUntilItKnowsTheContainers(t *testing.T) {
	h := upgraded(t)
	const want = "web tcp[1 3] other[1 3]; proxy-2 1>100"
	h.expect("before the restart", want)
	h.restart(h.File)
	containers := h.containers
	h.containers, h.unlisted = nil, true
	h.expect("before Docker has responded", want)
	h.containers, h.unlisted = containers, false
	h.expect("afterward", want)
}

func TestDeadLoadBalancerComesBackWhileItHasClients(t *testing.T) {
	h := newHost(t)
	h.put("proxy", 2, state.Assigned, false)
	const want = "proxy tcp[2] other[2]; web tcp[] other[]"
	if err := h.reconcile(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.put("proxy", 2, state.Ready, true)
	h.expect("on a host with only a client", want)
	h.running["web"].Running = false
	h.expect("after it was killed", want)
	delete(h.running, "web")
	h.expect("after it was removed", want)
	h.restart(h.File)
	h.running["web"].Running = false
	h.expect("after it was killed while the daemon was down", want)
	if h.removed > 0 {
		t.Errorf("%d containers were removed, which delays the start", h.removed)
	}
	h.remove("proxy-2")
	h.running["web"].Running = false
	h.expect("without clients", "")
}

func TestLastingFailureIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := upgraded(t)
		h.noRules, h.running["web"].Running = true, false
		for range 20 {
			time.Sleep(time.Second)
			_, _ = h.routeAll(t.Context()), h.reconcile(t.Context())
		}
		if got := h.Failures(); len(got) != 1 || got["web"] != vip.ErrRules.Error() {
			t.Errorf("got %v", got)
		}
		h.noRules = false
		time.Sleep(time.Minute)
		if err := h.reconcile(t.Context()); err != nil || len(h.Failures()) > 0 {
			t.Errorf("after the cause is gone: %v, %v", h.Failures(), err)
		}
	})
}

func TestPartitionedHostRestartsLoadBalancersAndRemovesNone(t *testing.T) {
	h := upgraded(t)
	h.remove("proxy-2")
	h.remove("web-1")
	h.partitioned, h.running["web"].Running = true, false
	h.expect("after the load balancer died", "web tcp[3] other[3]")
	h.remove("web-3")
	h.expect("without instances", "web tcp[] other[]")
	h.partitioned = false
	h.expect("with a leader", "")
}

func TestPassRemovesNoLoadBalancerIfAPartitionEndsOrStarts(t *testing.T) {
	h := upgraded(t)
	h.partitioned = true
	for _, id := range []string{"web-1", "proxy-2", "web-3"} {
		h.remove(id)
	}
	h.expect("during the partition", "web tcp[] other[]")
	// The containers are listed after the state is read.
	h.Containers = func() ([]Local, bool) {
		h.partitioned = !h.partitioned
		return h.containers, true
	}
	for _, change := range []string{"ended", "started"} {
		if err := h.reconcile(t.Context()); err != nil || h.running["web"] == nil {
			t.Fatalf("the load balancer was removed as a partition %s: %v", change, err)
		}
	}
}

func TestInstancesTakeTheirNamesIfTheKernelRejectsTheRules(t *testing.T) {
	h := newHost(t)
	h.noRules = true
	h.put("web", 1, state.Assigned, false)
	if balanced, err := h.Await(t.Context(), "web", h.state.Spec.Services["web"].Container.Networks); balanced || err == nil || len(h.running) > 0 {
		t.Errorf("got %t, %v and %d load balancers", balanced, err, len(h.running))
	}
}

func TestLeaveWaitsForOpenConnections(t *testing.T) {
	h := upgraded(t)
	h.put("web", 1, state.Draining, false)
	h.inbound = 4
	if err := h.Leave(t.Context(), "web-1", time.Now().Add(time.Hour)); err != nil || h.inbound > 0 {
		t.Errorf("got %v with %d connections", err, h.inbound)
	}
	if got := summary(h.running["web"].config); got != "tcp[3] other[3]" {
		t.Errorf("the targets are %s", got)
	}
}

// An instance is stopped some time after it has left. If the next one starts draining in
// between, only that one may keep the port for a successor that does not listen yet.
func TestInstanceThatLeftGetsNoMoreConnections(t *testing.T) {
	for name, drain := range map[string]time.Duration{"idle": time.Hour, "out of time": 0} {
		t.Run(name, func(t *testing.T) {
			h := upgraded(t)
			h.remove("web-1")
			h.remove("proxy-2")
			h.warming = 5
			h.put("web", 4, state.Ready, true)
			h.put("web", 5, state.Ready, true)
			h.put("web", 3, state.Draining, true)
			if err := h.Leave(t.Context(), "web-3", time.Now().Add(drain)); err != nil {
				t.Fatal(err)
			}
			h.expect("after the first has left", "web tcp[4 5] other[4 5] 80[4]")
			h.put("web", 4, state.Draining, true)
			h.expect("while the second drains", "web tcp[5] other[5] 80[4]")
			if err := h.Leave(t.Context(), "web-4", time.Now()); err != nil || len(h.running["web"].config.Ports) > 0 {
				t.Errorf("after the second ran out of time: %s, %v", summary(h.running["web"].config), err)
			}
		})
	}
}

func TestLeaveWaitsWhileClientsAreNotRedirected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newHost(t)
		h.noRedirects = true
		h.put("proxy", 2, state.Ready, false)
		h.put("web", 1, state.Draining, false)
		h.put("web", 3, state.Ready, true)
		end := time.Now().Add(30 * time.Second)
		if err := h.Leave(t.Context(), "web-1", end); err != nil || time.Now().Before(end) {
			t.Errorf("got %v, %s before the end of the drain", err, time.Until(end))
		}
	})
}

func TestRestartedDaemonFindsWorkingLoadBalancerAtOnce(t *testing.T) {
	h := upgraded(t)
	h.restart(h.File)
	if balanced, err := h.Await(t.Context(), "web", h.state.Spec.Services["web"].Container.Networks); !balanced || err != nil {
		t.Errorf("got %t, %v", balanced, err)
	}
}
