// Package ports keeps a host's port filter in line with the cluster's members and the ports
// that the host publishes for them.
//
// A port is protected before its container starts and until the container is gone. The rules are
// saved, so that they can be restored at boot and while the daemon is down.
package ports

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// checkInterval is the interval for restoring deleted rules, releasing ports and retrying.
	checkInterval = 5 * time.Second
	// refreshInterval is the maximum age of the list of bridges and of a member's reported addresses.
	refreshInterval = time.Minute
	callTimeout     = 5 * time.Second
)

// Options configures a Guard.
type Options struct {
	Host, StateDir string
	// Gateway is the port of this host's gateway, or the zero value if it cannot have one.
	Gateway portfilter.Port
	Current func() (state.Cluster, <-chan struct{})
	// Connected reports whether the state is current.
	Connected func() bool
	// Apply installs rules. It must be cheap if they are already installed.
	Apply func(portfilter.Rules) error
	// Bridges maps the names of Docker's networks to their interfaces.
	Bridges func(context.Context) (map[string]string, error)
	// InUse returns the keys of portfilter.Rules.Ports that have a running container.
	InUse func(context.Context) (map[string]bool, error)
	// Peers calls the other hosts. It is nil if no host can join.
	Peers *http.Client
	Log   *slog.Logger
}

// Guard maintains the port filter of one host.
type Guard struct {
	Options
	// changed wakes the loop that applies and saves the rules.
	changed   chan struct{}
	sightings chan sighting
	// listing keeps an older list of bridges from replacing a newer one.
	listing sync.Mutex

	mu    sync.Mutex
	rules portfilter.Rules
	// complete is set once the rules list the members. Until then, applying them would block members.
	complete bool
	failure  error
}

// New returns a Guard that starts from the saved rules.
func New(ctx context.Context, o Options) *Guard {
	saved, found, err := portfilter.Load(o.StateDir)
	if err != nil {
		o.Log.WarnContext(ctx, "rebuilding the port filter", "err", err)
	}
	g := &Guard{Options: o, changed: make(chan struct{}, 1), sightings: make(chan sighting, 256), rules: saved, complete: found}
	g.rules.Members = members(saved.Members, state.Cluster{}, false)
	g.rules.Ports = map[string]portfilter.Port{}
	maps.Copy(g.rules.Ports, saved.Ports)
	if at := o.Gateway.Published; at.IsValid() {
		g.rules.Ports[at.String()] = o.Gateway
	}
	return g
}

// Err returns the reason why the rules are not applied, or nil.
func (g *Guard) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.failure
}

// Run maintains the rules until ctx is canceled. They stay in the kernel afterward.
func (g *Guard) Run(ctx context.Context) error {
	// Neither a hung Docker nor an unreachable host may delay the rule for a new member.
	var loops sync.WaitGroup
	defer loops.Wait()
	loops.Go(func() { g.followDocker(ctx) })
	if g.Peers != nil {
		loops.Go(func() { g.followSources(ctx) })
		loops.Go(func() { g.followSightings(ctx) })
	}
	saved := ""
	failing := false
	for {
		_, changed := g.Current()
		next := ctxtime.NextTick(checkInterval)
		if !g.Connected() {
			// Catching up does not always end with a change of state.
			next = ctxtime.NextTick(time.Second)
		}
		if rules, ok := g.apply(); ok && fmt.Sprint(rules) != saved {
			err := rules.Save(g.StateDir)
			if err == nil {
				saved = fmt.Sprint(rules)
			} else if !failing {
				g.Log.WarnContext(ctx, "cannot save the port filter, retrying", "err", err)
			}
			failing = err != nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-g.changed:
		case <-next:
		}
	}
}

// edit changes the rules, and wakes Run to apply them.
func (g *Guard) edit(change func(*portfilter.Rules)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.rules)
	select {
	case g.changed <- struct{}{}:
	default:
	}
}

// apply updates the rules from the state, installs them and returns a copy. It returns false
// while the members are unknown.
func (g *Guard) apply() (portfilter.Rules, bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	current := g.Connected()
	c, _ := g.Current()
	g.rules.Members = members(g.rules.Members, c, current)
	if current {
		g.complete = true
		maps.Copy(g.rules.Ports, instancePorts(c, g.Host))
		g.rules.Private = privatePorts(c)
		g.rules.PublicPorts = publicPorts(g.rules.PublicPorts, c, g.Host)
	}
	if !g.complete {
		return portfilter.Rules{}, false
	}
	rules := g.rules
	rules.Members = maps.Clone(rules.Members)
	rules.Ports = maps.Clone(rules.Ports)
	g.failure = g.Apply(rules)
	return rules, true
}

func (g *Guard) followDocker(ctx context.Context) {
	var listed time.Time
	for {
		var err error
		if time.Since(listed) >= refreshInterval {
			if err = g.ListBridges(ctx); err == nil {
				listed = time.Now()
			}
		}
		if g.Connected() {
			err = errors.Join(err, g.release(ctx, g.unassigned()))
		}
		if err != nil {
			// The engine's health check reports an outage.
			g.Log.DebugContext(ctx, "cannot update the port filter from Docker", "err", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-ctxtime.NextTick(checkInterval):
		}
	}
}

// ListBridges extends the rules to networks that were just created.
func (g *Guard) ListBridges(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	g.listing.Lock()
	defer g.listing.Unlock()
	bridges, err := g.Bridges(ctx)
	if err != nil {
		return err
	}
	interfaces, err := net.Interfaces()
	if err != nil {
		return fmt.Errorf("list the network interfaces: %w", err)
	}
	g.edit(func(r *portfilter.Rules) { r.SetBridges(bridges, interfaces) })
	return nil
}

// unassigned returns the keys of the ports that this host will not publish again.
func (g *Guard) unassigned() (keys []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c, _ := g.Current()
	_, member := c.Hosts.Get(g.Host)
	for key := range g.rules.Ports {
		_, assigned := c.Instances.Get(key)
		isGateway := member && key == g.Gateway.Published.String()
		if !assigned && !isGateway {
			keys = append(keys, key)
		}
	}
	return keys
}

// release frees the given ports for other programs, unless their containers still run.
func (g *Guard) release(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	inUse, err := g.InUse(ctx)
	if err != nil {
		return err
	}
	g.edit(func(r *portfilter.Rules) {
		for _, key := range keys {
			if !inUse[key] {
				delete(r.Ports, key)
			}
		}
	})
	return nil
}

// Leave frees the unused ports of a host that has left its cluster. Call it after Run has returned.
func (g *Guard) Leave(ctx context.Context) error {
	if err := g.release(ctx, g.unassigned()); err != nil {
		return err
	}
	rules, ok := g.apply()
	if !ok {
		return nil
	}
	return errors.Join(g.Err(), rules.Save(g.StateDir))
}

// addresses returns the addresses on which this host publishes ports for other hosts.
func (g *Guard) addresses() (all []netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.rules.Ports {
		all = append(all, p.Published.Addr())
	}
	return normalized(all)
}
