package network_test

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore/pki"
)

// cluster is the state that the hosts of a test share.
type cluster struct {
	mu      sync.Mutex
	state   state.Cluster
	changed chan struct{}
}

func (c *cluster) Current() (state.Cluster, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, c.changed
}

func (c *cluster) Connected() bool { return true }

func (c *cluster) change(f func(*state.Cluster)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f(&c.state)
	c.state.Index++
	close(c.changed)
	c.changed = make(chan struct{})
}

// put adds an instance of a service in the given phase.
func (c *cluster) put(service, host string, p state.Phase) {
	c.change(func(s *state.Cluster) {
		id := service + "-" + host
		s.Instances = s.Instances.Put(id, state.Instance{ID: id, Service: service, Host: host, Phase: p})
	})
}

// engine is a fake that runs relays in this process, each on its own address.
type engine struct {
	t   *testing.T
	dir string

	mu      sync.Mutex
	relays  map[string]network.Container
	stops   map[string]func()
	started int
	refused []string
}

func (e *engine) List(context.Context) ([]network.Container, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Values(e.relays)), nil
}

func (e *engine) Start(_ context.Context, r network.Relay) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if err := os.MkdirAll(relay.Dirs(e.dir).Path(r.Definition), 0o700); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(e.t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		o := relay.Options{Dir: relay.Dirs(e.dir).Path(r.Definition), Identity: r.Identity, Log: slog.New(slog.DiscardHandler)}
		if r.Publish != "" {
			o.Listen = "127.0.0.1:0"
		}
		if err := relay.Run(ctx, o); ctx.Err() == nil {
			e.t.Errorf("a relay ended: %v", err)
		}
	}()
	k := network.Container{ID: r.Name, Name: r.Name, Service: r.Service, Definition: r.Definition, Running: true, Unnamed: r.Unnamed}
	for _, n := range r.Networks {
		k.Networks = append(k.Networks, n.Network)
	}
	e.started++
	e.relays[r.Name], e.stops[r.Name] = k, func() { cancel(); <-ended }
	return nil
}

func (e *engine) Join(_ context.Context, id string, more []state.Attachment) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	k := e.relays[id]
	for _, n := range more {
		k.Networks = append(k.Networks, n.Network)
	}
	e.relays[id] = k
	return nil
}

func (e *engine) Remove(_ context.Context, id string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stops[id]()
	delete(e.relays, id)
	return nil
}

func (e *engine) Refuse(_ context.Context, id string) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refused = append(e.refused, id)
	return nil
}

// runs describes the running relays and their networks.
func (e *engine) runs() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	var all []string
	for _, k := range e.relays {
		name := "gateway"
		if k.Service != "" {
			name = k.Service
		}
		all = append(all, name+" on "+strings.Join(slices.Sorted(slices.Values(k.Networks)), "+"))
	}
	slices.Sort(all)
	return strings.Join(all, ", ")
}

// host is one of a test's hosts.
type host struct {
	*network.Network
	engine *engine
}

// world returns two hosts, a and b, with the services db and web on one
// network.
func world(t *testing.T) (*cluster, map[string]host) {
	t.Helper()
	authority, err := pki.NewAuthority("test", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{state: state.New(), changed: make(chan struct{})}
	c.state.ID = "test"
	c.state.Spec.Services = map[string]state.Service{}
	for _, name := range []string{"db", "web"} {
		c.state.Spec.Services[name] = state.Service{Name: name, Drain: time.Minute,
			Container: state.Container{Networks: []state.Attachment{{Network: "data", Aliases: []string{name}}}}}
	}
	hosts := map[string]host{}
	for n, name := range []string{"a", "b"} {
		ip := fmt.Sprintf("10.255.7.%d", n+1)
		c.state.Hosts = c.state.Hosts.Put(name, state.Host{Name: name, Server: name, Address: ip, Peer: ip + ":7946", Format: state.Format})
		key, request, err := pki.NewRequest()
		if err != nil {
			t.Fatal(err)
		}
		cert, err := authority.Issue(request, name, name, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		identity, err := os.MkdirTemp("", "network")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(identity) })
		if err := (pki.Identity{CA: authority.Cert, Cert: cert, Key: key}).Save(identity); err != nil {
			t.Fatal(err)
		}
		e := &engine{t: t, dir: filepath.Join(identity, "links"), relays: map[string]network.Container{}, stops: map[string]func(){}}
		hosts[name] = host{network.New(network.Options{
			Host: name, Cluster: c, Engine: e, Control: relay.Dirs(e.dir), Identity: identity, Log: slog.New(slog.DiscardHandler),
			Prepare:    func(context.Context, state.Spec) error { return nil },
			Containers: func() []network.Local { return []network.Local{{Instance: "db-" + name, Container: "container of db"}} },
			Ports:      func(int) ([]int, error) { return nil, nil },
		}), e}
	}
	return c, hosts
}

func (h host) eventually(want string) {
	h.engine.t.Helper()
	wait.Until(h.engine.t, "the relays", func(context.Context) error {
		got := h.engine.runs()
		return wait.Expect(got == want, "got %q, want %q", got, want)
	}, wait.Every(50*time.Millisecond))
}

// run runs all hosts until the returned function is called.
func run(t *testing.T, hosts map[string]host) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	for _, h := range hosts {
		running.Go(func() { _ = h.Run(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

func TestHostRunsOnlyNeededRelays(t *testing.T) {
	c, hosts := world(t)
	stop := run(t, hosts)
	defer stop()
	a, b := hosts["a"], hosts["b"]

	c.put("db", "a", state.Ready)
	c.put("web", "a", state.Ready)
	c.put("web", "b", state.Assigned)
	b.eventually("db on data")
	// The name of web is about to be balanced across both hosts.
	a.eventually("gateway on data, web on data")
	// A link of the state leads to the instance, by the address of its host.
	// The relay may be replaced while the state settles, which removes its directory.
	const want = `"gateway": "10.255.7.1:7947"`
	wait.Until(t, "the stand-in is told "+want, func(context.Context) error {
		text, err := os.ReadFile(filepath.Join(b.engine.dir, b.engine.definition(), "config.json"))
		return wait.Expect(err == nil && strings.Contains(string(text), want), "it is told %s, %v", text, err)
	})

	// With all instances on one host, no host needs a proxy or a gateway.
	c.put("web", "b", state.Ready)
	c.put("db", "b", state.Ready)
	c.change(func(s *state.Cluster) { s.Instances = s.Instances.Delete("db-a").Delete("web-a") })
	b.eventually("")
	a.eventually("")
	if left, err := os.ReadDir(b.engine.dir); err != nil || len(left) > 0 {
		t.Errorf("%d directories are left, %v", len(left), err)
	}

	// A restarted daemon reuses an existing relay.
	c.put("db", "a", state.Ready)
	c.change(func(s *state.Cluster) { s.Instances = s.Instances.Delete("db-b") })
	b.eventually("db on data, gateway on data")
	started := b.engine.started
	stop()
	again, end := context.WithTimeout(t.Context(), time.Second)
	defer end()
	_ = b.Run(again)
	if b.engine.started != started {
		t.Errorf("a relay that ran was started again")
	}
}

func TestRelaysAreThereBeforeADatabaseMoves(t *testing.T) {
	c, hosts := world(t)
	defer run(t, hosts)()
	c.put("db", "a", state.Ready)
	c.put("web", "a", state.Ready)
	hosts["a"].eventually("")
	c.change(func(s *state.Cluster) {
		s.Tasks = s.Tasks.Put("db", state.Task{ID: "db.1", Kind: state.TaskMove, Service: "db", Host: "b", Source: "a"})
	})
	hosts["a"].eventually("db on data, gateway on data")
	hosts["b"].eventually("gateway on data, web on data")
}

func TestDatabaseNameResolvesToProxyUntilReady(t *testing.T) {
	c, hosts := world(t)
	db := c.state.Spec.Services["db"]
	db.Stateful = true
	c.state.Spec.Services["db"] = db
	at := func(home string) {
		c.change(func(s *state.Cluster) { s.Homes = s.Homes.Put("db", state.Home{Service: "db", Host: home}) })
	}
	at("a")
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	b := hosts["b"]
	running.Go(func() { _ = b.Run(ctx) })
	defer running.Wait()
	defer cancel()
	c.put("web", "b", state.Ready)
	b.eventually("db on data")
	at("b")
	c.put("db", "b", state.Starting)
	time.Sleep(100 * time.Millisecond)
	b.eventually("db on data")
	c.put("db", "b", state.Ready)
	b.eventually("")
}

func TestNewConnectionsAreRefusedOnlyWhereClientsCanWait(t *testing.T) {
	for _, test := range []struct {
		name  string
		state func(c *cluster)
		want  int
	}{
		{name: "its data moves", want: 1, state: func(c *cluster) {
			c.change(func(s *state.Cluster) {
				s.Tasks = s.Tasks.Put("db", state.Task{ID: "db.1", Kind: state.TaskMove, Service: "db", Host: "b", Source: "a", Vacant: true})
			})
		}},
		{name: "clients of another host wait for its new definition", want: 1, state: func(c *cluster) {
			c.put("web", "b", state.Ready)
			c.change(func(s *state.Cluster) { s.Scales = s.Scales.Put("db", state.Scale{Service: "db", Desired: 1}) })
		}},
		{name: "nobody uses it from another host", state: func(*cluster) {}},
		{name: "it is stopped for good", state: func(c *cluster) { c.put("web", "b", state.Ready) }},
	} {
		t.Run(test.name, func(t *testing.T) {
			c, hosts := world(t)
			db := c.state.Spec.Services["db"]
			db.Stateful = true
			c.state.Spec.Services["db"] = db
			c.change(func(s *state.Cluster) { s.Homes = s.Homes.Put("db", state.Home{Service: "db", Host: "a"}) })
			c.put("web", "a", state.Ready)
			c.put("db", "a", state.Draining)
			test.state(c)
			a := hosts["a"]
			for _, container := range []string{"container of db", "container of another"} {
				if err := a.Leave(t.Context(), container); err != nil {
					t.Fatal(err)
				}
			}
			if got := len(a.engine.refused); got != test.want {
				t.Errorf("new connections were refused %d times, want %d", got, test.want)
			}
		})
	}
}

// definition returns the definition of the only relay.
func (e *engine) definition() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, k := range e.relays {
		return k.Definition
	}
	return ""
}

// busyControl is a Control whose queries time out while busy is set.
type busyControl struct {
	network.Control
	busy bool
}

func (c *busyControl) Ask(context.Context, string) (relay.Status, error) {
	if c.busy {
		return relay.Status{}, fmt.Errorf("query a relay: %w", os.ErrDeadlineExceeded)
	}
	return relay.Status{Ports: []int{5432}, Endpoints: []relay.EndpointStatus{{Instance: "db-a"}}}, nil
}

func TestWorkingProxyIsReportedAfterRestartAndWhileBusy(t *testing.T) {
	c, hosts := world(t)
	stop := run(t, hosts)
	defer stop()
	c.put("db", "a", state.Ready)
	c.put("web", "b", state.Assigned)
	hosts["b"].eventually("db on data")
	stop()

	options, control := hosts["b"].Options, &busyControl{}
	options.Control = control
	restarted := network.New(options)
	synctest.Test(t, func(t *testing.T) {
		for _, control.busy = range []bool{false, true} {
			if p, _ := restarted.Proxy(t.Context(), "db"); !p.Running || p.Reachable != 1 {
				t.Errorf("busy %t: got %+v", control.busy, p)
			}
		}
		time.Sleep(time.Minute)
		if p, _ := restarted.Proxy(t.Context(), "db"); p.Running {
			t.Errorf("a frozen proxy: got %+v", p)
		}
	})
}
