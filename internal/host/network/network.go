package network

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

// Engine manages the relay containers, and no others.
type Engine interface {
	// List returns all relays on this host, running or not, including those
	// from a previous cluster.
	List(ctx context.Context) ([]Container, error)
	// Start creates and starts a relay, first removing any relay with the same
	// name.
	Start(ctx context.Context, r Relay) error
	// Join attaches a running relay to more networks.
	Join(ctx context.Context, id string, networks []state.Attachment) error
	// Remove stops and removes a relay, closing its connections after a grace
	// period. It succeeds if the relay does not exist.
	Remove(ctx context.Context, id string) error
	// Refuse makes an instance's container refuse new connections until it
	// stops.
	Refuse(ctx context.Context, id string) error
}

// Control configures relays, identified by definition, and queries their
// status. It is implemented by relay.Dirs.
type Control interface {
	// Configure applies a configuration. It may be called before the relay
	// starts.
	Configure(definition string, c relay.Config) error
	// Configured reports whether a relay has a configuration that Forget has
	// not removed.
	Configured(definition string) bool
	Ask(ctx context.Context, definition string) (relay.Status, error)
	// Forget deletes the files of a removed relay.
	Forget(definition string) error
}

// Relay describes the container of a local proxy or a gateway.
type Relay struct {
	// Name is the container name. Service is the proxied service, or "" for a
	// gateway.
	Name, Service string
	// Definition is the hash of the settings that cannot change while the relay
	// runs. It is also the name of the relay's directory.
	Definition string
	// Identity is the directory of this host's certificate.
	Identity string
	// Publish is a gateway's "IP:port" on this host, or "" for a local proxy.
	Publish  string
	Networks []state.Attachment
	// Unnamed is set for a local proxy that joins Networks without aliases.
	Unnamed bool
	// Direct allows a local proxy to obey relay.Config.Direct. It is set for every database, whose
	// proxies stay if it gets a standby.
	Direct bool
}

// Container is a relay as reported by Docker.
type Container struct {
	ID, Name, Service, Definition string
	Running                       bool
	// Networks lists the networks that the relay is attached to, and Addresses
	// lists its addresses on them.
	Networks, Addresses []string
	// Publish is the address of a running gateway.
	Publish string
	// Unnamed is as in Relay.
	Unnamed bool
}

// Local is the container of an instance on this host.
type Local struct {
	Instance, Container, IP string
	PID                     int
}

// Options configures a Network. All fields except Balanced and Tunneled are required.
type Options struct {
	Host    string
	Cluster follow.Lagging
	Engine  Engine
	Control Control
	// Prepare creates the networks of a spec.
	Prepare func(ctx context.Context, spec state.Spec) error
	// Containers returns the running containers of this host's instances.
	Containers func() []Local
	// Ports returns the ports on which a process's container accepts
	// connections. The ports declared in an image or compose file may be wrong
	// or missing.
	Ports func(pid int) ([]int, error)
	// Balanced reports whether a load balancer has a service's names on the given networks.
	Balanced func(ctx context.Context, service string, networks []state.Attachment) bool
	// Tunneled returns the instances on this host that other hosts reach through tunnels.
	Tunneled func(state.Cluster) []state.Instance
	// Identity is the directory of this host's certificate.
	Identity string
	Log      *slog.Logger
}

// Network manages the relays of one host. It is safe for concurrent use.
type Network struct {
	Options
	links linkCache

	mu sync.Mutex
	// awaited is the set of local proxies, by definition, that instances no
	// longer wait for.
	awaited map[string]bool
	traffic []Traffic
	// gateways holds the addresses of this host's gateway, and relays holds all relays.
	gateways []string
	relays   []Container
	// listed is set once Docker has listed the relays.
	listed bool
	// statuses holds the last status of each local proxy, by container ID.
	statuses map[string]lastStatus
	// silent maps the definition of each running relay that does not respond to the time of
	// the first failed query.
	silent map[string]time.Time
	// trouble maps each unreachable remote service to the time it became
	// unreachable.
	trouble map[string]time.Time

	// reconciling is held while relays are started or removed. It guards the fields below.
	reconciling *semaphore.Weighted
	// unused maps the container ID of each unneeded relay to the time it became
	// unneeded.
	unused map[string]time.Time
	// done describes the relays that the last reconciliation ran, and doneAt is
	// its time.
	done   string
	doneAt time.Time
}

// linkCache caches plan.Links for one state, because it is needed several times
// a second.
type linkCache struct {
	mu    sync.Mutex
	index uint64
	links map[string][]plan.Link
}

// of returns the links by host. The caller must not modify them.
func (l *linkCache) of(c state.Cluster) map[string][]plan.Link {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.links == nil || l.index != c.Index {
		l.index = c.Index
		l.links = plan.Links(c)
	}
	return l.links
}

// New returns a Network. Call Run to start it.
func New(o Options) *Network {
	return &Network{
		Options: o, awaited: map[string]bool{}, statuses: map[string]lastStatus{},
		unused: map[string]time.Time{}, silent: map[string]time.Time{}, reconciling: semaphore.NewWeighted(1),
	}
}

// Run manages the relays until ctx is canceled. The relays keep running
// afterward.
func (n *Network) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	// Use separate loops, so that endpoints are updated immediately even if
	// Docker is busy.
	g.Go(func() error { return n.each(ctx, configureEvery, n.configure) })
	g.Go(func() error { return n.each(ctx, reconcileEvery, n.reconcile) })
	g.Go(func() error { return n.each(ctx, measureEvery, n.measure) })
	return g.Wait()
}

const (
	// configureEvery is the interval between checks of the instances' ports.
	configureEvery = 500 * time.Millisecond
	// reconcileEvery is the interval between listings of the relays, in case
	// one was removed externally.
	reconcileEvery = 10 * time.Second
	retryAfter     = time.Second
	// settle is the delay that coalesces bursts of state changes.
	settle = 10 * time.Millisecond
)

// each calls do on every state change and periodically, as long as the state
// can be trusted.
func (n *Network) each(ctx context.Context, every time.Duration, do func(context.Context, state.Cluster) error) error {
	for {
		connected := n.Cluster.Connected()
		c, changed := n.Cluster.Current()
		var err error
		if c.ID != "" && connected {
			err = do(ctx, c)
			if err != nil && !errors.Is(err, errBusy) && ctx.Err() == nil {
				n.Log.WarnContext(ctx, "cannot set up links to services on other hosts, retrying", "err", err)
			}
		}
		wait := ctxtime.UntilTick(time.Now(), every)
		if err != nil {
			wait = retryAfter
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-time.After(wait):
			continue
		}
		if err := ctxtime.Sleep(ctx, settle); err != nil {
			return err
		}
	}
}

// usedWithin is the time allowed for a new connection to complete its first
// query.
const usedWithin = 250 * time.Millisecond

// Leave blocks until a container can be stopped without clients noticing. If
// local proxies hold the clients of a database that will soon be back, Leave
// first makes the container refuse new connections, which would only get a
// shutdown error. Connections just opened get time for their first query, after
// which a connection pool can replace them.
func (n *Network) Leave(ctx context.Context, container string) error {
	c, _ := n.Cluster.Current()
	here := n.Containers()
	k := slices.IndexFunc(here, func(l Local) bool { return l.Container == container })
	if k < 0 {
		return nil
	}
	i, known := c.Instances.Get(here[k].Instance)
	if !known || !plan.Held(c, i.Service) {
		return nil
	}
	if err := n.awaitIndirect(ctx, c, i); err != nil {
		return err
	}
	if err := n.Engine.Refuse(ctx, container); err != nil {
		return fmt.Errorf("refuse new connections to %s: %w", i.Name, err)
	}
	return ctxtime.Sleep(ctx, usedWithin)
}

// awaitIndirect blocks until the kernel no longer forwards new connections to an instance. Only a
// connection that reaches the local proxy's listener can be held.
func (n *Network) awaitIndirect(ctx context.Context, c state.Cluster, i state.Instance) error {
	const every = 20 * time.Millisecond
	links := n.links.of(c)[n.Host]
	k := slices.IndexFunc(links, func(l plan.Link) bool { return l.Service == i.Service && l.Pair != "" })
	if k < 0 {
		return nil
	}
	for end := time.Now().Add(awaitLinks); time.Now().Before(end); {
		// A proxy that is not running forwards nothing, but a busy proxy does.
		s, err := n.Control.Ask(ctx, n.localProxy(c, links[k]).Definition)
		if s.Direct != i.ID && !errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err := ctxtime.Sleep(ctx, every); err != nil {
			return err
		}
	}
	return fmt.Errorf("the local proxy may still forward new connections to %s", i.Name)
}

// Settle blocks until all relays that this host needs are running, so that
// clients can always reach a service while its data moves. It gives up after
// awaitLinks.
func (n *Network) Settle(ctx context.Context) {
	const every = 50 * time.Millisecond
	why := ""
	for end := time.Now().Add(awaitLinks); time.Now().Before(end); {
		if why = pendingRelay(ctx, n); why == "" || ctxtime.Sleep(ctx, every) != nil {
			return
		}
	}
	n.Log.WarnContext(ctx, "clients may fail to reach a service while its data moves", "why", why)
}

// pendingRelay describes a relay that is not working yet, or returns "" if all
// are.
func pendingRelay(ctx context.Context, n *Network) string {
	c, _ := n.Cluster.Current()
	links := n.links.of(c)
	for _, l := range links[n.Host] {
		s, err := n.Control.Ask(ctx, n.localProxy(c, l).Definition)
		if err != nil || (!reaches(s.Endpoints) && len(ready(c, l.Service, n.Host))+len(l.Instances) > 0) {
			return fmt.Sprintf("the local proxy for %s cannot reach it: %v", l.Service, err)
		}
	}
	if len(plan.Gated(c, links, n.Host)) > 0 {
		if _, err := n.Control.Ask(ctx, n.gateway(c).Definition); err != nil {
			return "the gateway is not responding: " + err.Error()
		}
	}
	return ""
}
