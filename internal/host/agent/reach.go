package agent

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// reacher checks which instances on other hosts are reachable from this host,
// so that its nginx can skip the rest immediately. This works locally, even
// during a partition, and long before the leader declares a host lost.
type reacher struct {
	// changed wakes the router. It has a buffer of one.
	changed chan struct{}

	mu  sync.Mutex
	out map[string]bool
	// failed counts the consecutive failed attempts by address.
	failed map[string]int
}

const (
	reachEvery   = time.Second
	reachTimeout = 500 * time.Millisecond
	// reachTries is the number of failed attempts after which an unresponsive
	// address is skipped. An address that refuses connections is skipped
	// immediately.
	reachTries = 2
	// reachDials is the maximum number of concurrent dials.
	reachDials = 16
)

func newReacher() *reacher {
	return &reacher{changed: make(chan struct{}, 1), out: map[string]bool{}, failed: map[string]int{}}
}

// run checks reachability until the context is done.
func (r *reacher) run(ctx context.Context, a *Agent) error {
	next := ctxtime.NextTick(reachEvery)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-next:
			next = ctxtime.NextTick(reachEvery)
		}
		c, _, _ := a.routingState()
		at := routedElsewhere(c, a.Host)
		if a.leaderAddress() == "" {
			at = withGateways(at, c, a.Host)
		}
		r.look(ctx, a, at)
	}
}

// routedElsewhere returns the addresses that nginx routes to on other hosts, by
// host. Hosts without a peer address are omitted.
func routedElsewhere(c state.Cluster, host string) map[string][]string {
	at := map[string][]string{}
	for i := range c.Instances.Values() {
		routed := i.Phase == state.Ready || i.Reserve || c.IsLastResort(i)
		if routed && i.Address != "" && i.Host != host {
			at[i.Host] = append(at[i.Host], i.Address)
		}
	}
	maps.DeleteFunc(at, func(name string, _ []string) bool {
		h, ok := c.Hosts.Get(name)
		return !ok || h.Peer == ""
	})
	return at
}

// look pings every host once, and dials the instances of the hosts that do not
// respond.
func (r *reacher) look(ctx context.Context, a *Agent, at map[string][]string) {
	c, _, _ := a.routingState()
	var wg sync.WaitGroup
	var mu sync.Mutex
	suspects := []string{}
	for name, addresses := range at {
		h, _ := c.Hosts.Get(name)
		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, reachTimeout)
			defer cancel()
			if a.Ping(ctx, h) == nil {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			suspects = append(suspects, addresses...)
		})
	}
	wg.Wait()
	found := r.tryAll(ctx, a, suspects)
	// Retry unresponsive addresses immediately.
	again := slices.DeleteFunc(slices.Clone(suspects), func(address string) bool { return found[address] == nil || refused(found[address]) })
	second := r.tryAll(ctx, a, again)
	if ctx.Err() != nil {
		return
	}
	if r.note(found, second) {
		a.Log.InfoContext(ctx, "the reachable instances of other hosts have changed", "unreachable", r.unreachable())
		select {
		case r.changed <- struct{}{}:
		default:
		}
	}
}

// tryAll dials addresses concurrently and returns the results.
func (r *reacher) tryAll(ctx context.Context, a *Agent, addresses []string) map[string]error {
	var wg sync.WaitGroup
	var mu sync.Mutex
	found := make(map[string]error, len(addresses))
	slots := make(chan struct{}, reachDials)
	for _, address := range addresses {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			ctx, cancel := context.WithTimeout(ctx, reachTimeout)
			defer cancel()
			err := a.Dial(ctx, address)
			mu.Lock()
			defer mu.Unlock()
			found[address] = err
		})
	}
	wg.Wait()
	return found
}

// note records rounds of dial results, each keyed by address. Addresses that
// were not dialed count as reachable. It reports whether the set of unreachable
// addresses changed.
func (r *reacher) note(rounds ...map[string]error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	failed := map[string]int{}
	for _, tries := range rounds {
		for address, err := range tries {
			switch {
			case err == nil:
				delete(failed, address)
			case refused(err):
				failed[address] = reachTries
			case isLocalResourceError(err):
				if n := r.failed[address]; n > 0 {
					failed[address] = n
				}
			default:
				if failed[address] == 0 {
					failed[address] = r.failed[address]
				}
				failed[address]++
			}
		}
	}
	out := map[string]bool{}
	for address, n := range failed {
		if n >= reachTries {
			out[address] = true
		}
	}
	changed := !maps.Equal(out, r.out)
	r.failed = failed
	r.out = out
	return changed
}

// unreachable returns the skipped addresses in order.
func (r *reacher) unreachable() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(maps.Keys(r.out))
}

// refused reports whether err is an explicit rejection rather than a timeout.
func refused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.EHOSTUNREACH)
}

// reachable returns cfg with the unreachable servers set aside. If all servers of a
// site are unreachable, they are all retained, because this host is then more
// likely to be at fault. A reachable reserve serves instead, also if the site has no servers.
func (r *reacher) reachable(cfg lbconfig.Config) lbconfig.Config {
	r.mu.Lock()
	defer r.mu.Unlock()
	hasReserve := func(s lbconfig.Site) bool { return len(s.Reserve) > 0 }
	if len(r.out) == 0 && !slices.ContainsFunc(cfg.Sites, hasReserve) {
		return cfg
	}
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		cfg.Sites[n].Reserve = slices.DeleteFunc(slices.Clone(site.Reserve), func(s lbconfig.Server) bool { return r.out[s.Address] })
		var left, out []lbconfig.Server
		for _, s := range site.Servers {
			if r.out[s.Address] {
				out = append(out, s)
			} else {
				left = append(left, s)
			}
		}
		if len(left) == 0 {
			left, cfg.Sites[n].Reserve = cfg.Sites[n].Reserve, nil
		}
		if len(left) > 0 {
			cfg.Sites[n].Servers, cfg.Sites[n].Unreachable = left, out
		}
	}
	return cfg
}

// byWorkingLinks sets aside the servers that cannot reach their database, if another server can.
func byWorkingLinks(c state.Cluster, all []served) (preferred []served, cutOff []lbconfig.Server) {
	for _, one := range all {
		if isCutOff(c, one.Instance) {
			cutOff = append(cutOff, one.server)
		} else {
			preferred = append(preferred, one)
		}
	}
	// A canary is too small to take all requests.
	if !slices.ContainsFunc(preferred, func(one served) bool { return !one.server.Canary }) {
		return all, nil
	}
	return preferred, cutOff
}

// isCutOff reports whether an instance cannot reach a working database of its project that it uses.
func isCutOff(c state.Cluster, i state.Instance) bool {
	h, _ := c.Hosts.Get(i.Host)
	return slices.ContainsFunc(h.BrokenLinks, func(database string) bool {
		// The instances on a database's own host are no better off while it is down.
		return c.ProjectOf(database) == c.ProjectOf(i.Service) && c.Working(database) > 0 &&
			state.RefersTo(c.For(i.Service).Spec, i.Service, database)
	})
}

// predatesJoin reports whether c is from before the host joined. A new host
// replays the Raft log, and the instances of those early states are long gone.
func predatesJoin(c state.Cluster, host string) bool {
	_, registered := c.Hosts.Get(host)
	return !registered && c.Hosts.Len() > 0
}

// withoutForeignLoopback removes the servers that another host published on its
// loopback interface while it was alone. The leader replaces those instances when
// a second host joins. A site that has no other server is omitted until then, so
// that this host does not accept requests that it can only fail.
func withoutForeignLoopback(cfg lbconfig.Config, c state.Cluster, host string) lbconfig.Config {
	foreign := map[lbconfig.Server]bool{}
	for i := range c.Instances.Values() {
		owner, _ := c.Hosts.Get(i.Host)
		at, err := netip.ParseAddrPort(i.Address)
		own, ownErr := netip.ParseAddr(owner.Address)
		if i.Host != host && err == nil && ownErr == nil && at.Addr().IsLoopback() && !own.IsLoopback() {
			foreign[lbconfig.Server{Instance: i.Name, Address: i.Address}] = true
		}
	}
	if len(foreign) == 0 {
		return cfg
	}
	isForeign := func(s lbconfig.Server) bool {
		return foreign[lbconfig.Server{Instance: s.Instance, Address: s.Address}]
	}
	var sites []lbconfig.Site
	for _, site := range cfg.Sites {
		had := len(site.Servers)
		site.Servers = slices.DeleteFunc(slices.Clone(site.Servers), isForeign)
		site.Reserve = slices.DeleteFunc(slices.Clone(site.Reserve), isForeign)
		if had == 0 || len(site.Servers) > 0 {
			sites = append(sites, site)
		}
	}
	cfg.Sites = sites
	return cfg
}
