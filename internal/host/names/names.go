// Package names gives each balanced service a stable address on this host.
//
// It runs one load balancer container per service, which has the service's DNS names, and
// keeps its targets equal to the service's ready instances; see package vip. A client that
// resolved a name to any other address, such as that of an adopted container, is redirected to
// the load balancer. plan.Balanced decides which services are balanced.
package names

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

// Engine manages the load balancer containers.
type Engine interface {
	// List returns this daemon's load balancers, running or not.
	List(ctx context.Context) ([]Container, error)
	// Start starts a load balancer. It restarts or replaces any with the same definition.
	Start(ctx context.Context, b Balancer) error
	// Remove removes a load balancer with its connector. It succeeds if there is none.
	Remove(ctx context.Context, b Balancer) error
	// Apply activates a configuration and returns the load balancer's addresses.
	Apply(ctx context.Context, b Balancer, c vip.Config) ([]netip.Prefix, error)
	// Redirect replaces the redirects of an instance's container. It succeeds if the
	// container is not running.
	Redirect(ctx context.Context, container string, all []vip.Redirect) error
}

// Connectors manages the containers through which load balancers reach nginx.
type Connectors interface {
	// Connect starts the connector of a load balancer, unless it is running.
	Connect(ctx context.Context, b Balancer) error
}

// Relays provides the status of this host's local proxies and gateway. Their manager calls
// [Names.Await] before it starts a proxy, so these methods must never wait for a relay to start.
type Relays interface {
	// Proxy returns a service's local proxy, or false if this host needs none.
	Proxy(ctx context.Context, service string) (Proxy, bool)
	// Addresses returns the addresses of all relays.
	Addresses() []netip.Addr
}

// Balancer describes a load balancer.
type Balancer struct {
	// Definition is the hash of the settings that cannot change while it runs.
	Service, Definition string
	Networks            []state.Attachment
	// Nginx is the address at which nginx accepts the service's calls. It is zero unless the service is internal.
	Nginx netip.AddrPort
}

// Container is a load balancer as Docker reports it, without Networks and Nginx.
type Container struct {
	Balancer
	Running bool
}

// Local is the running container of an instance on this host.
type Local struct {
	Instance, Container, Service string
	PID                          int
	Addresses                    []netip.Addr
	// Balanced is set if the container does not have its service's names.
	Balanced bool
}

// Proxy is the local proxy that leads to a service's instances on other hosts.
type Proxy struct {
	// Addresses is empty while it is not running.
	Addresses []netip.Addr
	Ports     []int
	// Instances counts the ready instances on other hosts, and Reachable counts the ones
	// that it can reach.
	Instances, Reachable int
	// Named is set if the proxy has the service's names.
	Named bool
}

// Options configures Names. All fields are required.
type Options struct {
	Host       string
	Cluster    follow.Lagging
	Engine     Engine
	Connectors Connectors
	Relays     Relays
	// Prepare creates the networks of a spec.
	Prepare func(ctx context.Context, spec state.Spec) error
	// Containers returns false until Docker has listed the containers.
	Containers func() ([]Local, bool)
	// Ports returns the TCP ports on which a process's container listens. Unless fresh is set, they may be
	// up to 10 seconds old.
	Ports func(pid int, fresh bool) ([]int, error)
	// Inbound counts the connections that a process's container has accepted from the given
	// addresses.
	Inbound func(pid int, from []netip.Addr) (int, error)
	// NginxPort is the port of nginx's status server, on which it also accepts calls.
	NginxPort uint16
	// File stores the addresses that clients may have resolved.
	File string
	Log  *slog.Logger
}

// Names manages the load balancers of one host. It is safe for concurrent use.
type Names struct {
	Options
	// trusted is set once the state has been current. From then on, load balancers follow
	// this host's containers even while the host is partitioned.
	trusted atomic.Bool

	// reconciling is a mutex whose waiters can be canceled. It guards listed, catalog,
	// retries and unused.
	reconciling chan struct{}
	listed      bool
	catalog     *catalog
	// retries and unused are keyed by definition.
	retries map[string]retry
	unused  map[string]time.Time

	redirects redirects

	mu        sync.Mutex
	balancers map[string]*balancer
	// trouble maps a service to the failure of its load balancer.
	trouble map[string]failure
	// left maps the instances that have finished draining to the PhaseIndex of that drain.
	left map[string]uint64
}

// balancer is a load balancer that has a container.
type balancer struct {
	Balancer
	// applying orders the configurations.
	applying sync.Mutex
	// status is guarded by Names.mu. Changing anything but wanted also requires applying.
	status
}

type status struct {
	// addresses is empty until the load balancer has responded.
	addresses []netip.Prefix
	// config is the active configuration, and confirmed is when it last responded.
	config    vip.Config
	confirmed time.Time
	// failing is when it stopped responding, or zero while it responds.
	failing time.Time
	// wanted is unset while it waits to be removed.
	wanted bool
}

// New returns a Names. Call Run to start it.
func New(o Options) *Names {
	return &Names{
		Options: o, reconciling: make(chan struct{}, 1), retries: map[string]retry{}, unused: map[string]time.Time{},
		balancers: map[string]*balancer{}, trouble: map[string]failure{}, left: map[string]uint64{},
		redirects: redirects{turn: make(chan struct{}, 1), retries: map[string]retry{}},
	}
}

// Run manages the load balancers until ctx is canceled. They keep working afterward.
func (n *Names) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	// Use separate loops, so that targets are updated immediately even if Docker is busy.
	g.Go(func() error { return n.each(ctx, "update", n.routeAll) })
	g.Go(func() error { return n.each(ctx, "start or remove", n.reconcile) })
	g.Go(func() error { return n.each(ctx, "redirect clients to", n.redirect) })
	return g.Wait()
}

// each calls do on every state change and once a second.
func (n *Names) each(ctx context.Context, verb string, do func(context.Context) error) error {
	// settle coalesces bursts of state changes.
	const settle = 5 * time.Millisecond
	logged := ""
	return follow.Watch(ctx, n.Cluster, func(ctx context.Context, _ state.Cluster) follow.Next {
		if err := do(ctx); err == nil {
			logged = ""
		} else if err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			n.Log.WarnContext(ctx, "cannot "+verb+" the load balancer of a service name, retrying", "err", err)
		}
		return follow.Next{At: follow.Tick(time.Second).At, Debounce: settle}
	})
}

// view is the state and this host's running containers at one moment.
type view struct {
	state.Cluster
	host       string
	containers []Local
	// current is set if the host was connected before the state was read.
	current bool
}

// look returns the current view, or false if it is too early to act on it.
func (n *Names) look() (view, bool) {
	current := n.Cluster.Connected()
	if current {
		n.trusted.Store(true)
	}
	trusted := n.trusted.Load()
	c, _ := n.Cluster.Current()
	containers, listed := n.Containers()
	return view{c, n.Host, containers, current}, trusted && listed && c.ID != ""
}

func (v view) container(instance string) (Local, bool) {
	if k := slices.IndexFunc(v.containers, func(l Local) bool { return l.Instance == instance }); k >= 0 {
		return v.containers[k], true
	}
	return Local{}, false
}

// snapshot is a load balancer with a copy of its status.
type snapshot struct {
	of *balancer
	Balancer
	status
}

func (s snapshot) works() bool { return len(s.addresses) > 0 && s.failing.IsZero() }

// snapshots returns the load balancers of a service, or of all services if it is "".
func (n *Names) snapshots(service string) (all []snapshot) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.balancers {
		if service == "" || b.Service == service {
			all = append(all, snapshot{b, b.Balancer, b.status})
		}
	}
	return all
}

// Addresses maps the definition of each load balancer to its addresses.
func (n *Names) Addresses() map[string][]netip.Addr {
	all := map[string][]netip.Addr{}
	for _, s := range n.snapshots("") {
		all[s.Definition] = addressesOf(s)
	}
	return all
}

// Services returns the services that have a load balancer on this host.
func (n *Names) Services() (all []string) {
	for _, s := range n.snapshots("") {
		all = append(all, s.Service)
	}
	return all
}

func lock(ctx context.Context, turn chan struct{}) (unlock func(), err error) {
	select {
	case turn <- struct{}{}:
		return func() { <-turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
