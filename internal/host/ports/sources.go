package ports

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/state"
)

// pathSources returns the source addresses that a host uses for the destinations in the query.
// They differ from its registered addresses if it has several, as during a move to another network.
const pathSources = "/rpc/v1/sources"

const (
	maxObserved     = 4
	maxDestinations = 16
	maxResponse     = 64 << 10
)

// Handler adds pathSources to the handler for authenticated hosts.
func Handler(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != pathSources {
			next.ServeHTTP(w, r)
			return
		}
		to := r.URL.Query()["to"]
		sources, err := sourcesFor(to[:min(len(to), maxDestinations)])
		if err == nil {
			err = json.NewEncoder(w).Encode(sources)
		}
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// sourcesFor returns this host's source addresses for the destinations. It sends no packets.
func sourcesFor(destinations []string) (all []netip.Addr, err error) {
	for _, text := range destinations {
		to, err := netip.ParseAddr(text)
		if err != nil {
			return nil, err
		}
		c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(netip.AddrPortFrom(to, 9)))
		if err != nil {
			// Without a route, there is no source address.
			continue
		}
		source, err := netip.ParseAddrPort(c.LocalAddr().String())
		if err := errors.Join(err, c.Close()); err != nil {
			return nil, err
		}
		related, err := sameSubnet(source.Addr())
		if err != nil {
			return nil, err
		}
		all = append(append(all, source.Addr()), related...)
	}
	return all, nil
}

// sameSubnet returns this host's addresses in the subnet of source. Masquerading ignores a route's
// preferred source, so containers may use another one of them.
func sameSubnet(source netip.Addr) (all []netip.Addr, err error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list this host's addresses: %w", err)
	}
	for _, a := range addresses {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Contains(source) {
			all = append(all, p.Addr())
		}
	}
	return all, nil
}

// Observe permits the source address of each call to next. caller returns the authenticated server ID.
// This covers hosts behind NAT, hosts with an older version, and hosts that a stale state lacks.
func (g *Guard) Observe(next http.Handler, caller func(*http.Request) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if from, err := netip.ParseAddrPort(r.RemoteAddr); err == nil && !from.Addr().IsLoopback() {
			g.observe(caller(r), from.Addr().Unmap().WithZone(""))
		}
		next.ServeHTTP(w, r)
	})
}

// sighting is a source address of a server.
type sighting struct {
	server string
	from   netip.Addr
}

// observe queues a sighting, because a call must not wait for the kernel. Calls recur, so a full queue may drop one.
func (g *Guard) observe(server string, from netip.Addr) {
	select {
	case g.sightings <- sighting{server, from}:
	default:
	}
}

func (g *Guard) followSightings(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-g.sightings:
			g.permit(s)
		}
	}
}

func (g *Guard) permit(s sighting) {
	g.mu.Lock()
	known := slices.Contains(g.rules.Members[s.server].Observed, s.from)
	g.mu.Unlock()
	if known {
		return
	}
	g.edit(func(r *portfilter.Rules) {
		m := r.Members[s.server]
		m.Observed = append([]netip.Addr{s.from}, m.Observed[:min(len(m.Observed), maxObserved-1)]...)
		r.Members[s.server] = m
	})
}

// followSources queries each host periodically, and as soon as its addresses or this host's have changed.
func (g *Guard) followSources(ctx context.Context) {
	defer g.Peers.CloseIdleConnections()
	var queries sync.WaitGroup
	defer queries.Wait()
	asked := map[string]time.Time{}
	for {
		c, changed := g.Current()
		own := g.addresses()
		recent := map[string]time.Time{}
		for h := range c.Hosts.Values() {
			if h.Name == g.Host || h.Peer == "" || h.IsLost() {
				continue
			}
			key := fmt.Sprint(h.Server, h.Peer, h.Address, h.Version, own)
			recent[key] = asked[key]
			if time.Since(asked[key]) >= refreshInterval {
				recent[key] = time.Now()
				queries.Go(func() { g.learn(ctx, h, own) })
			}
		}
		asked = recent
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ctxtime.NextTick(checkInterval):
		}
	}
}

// learn records a host's source addresses. It retries until the next query is due.
func (g *Guard) learn(ctx context.Context, h state.Host, own []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, refreshInterval)
	defer cancel()
	for delay := time.Second / 4; ; delay *= 2 {
		sources, err := g.query(ctx, h.Peer, own)
		if err == nil {
			g.edit(func(r *portfilter.Rules) { r.Members[h.Server] = withReported(r.Members[h.Server], sources) })
			return
		}
		g.Log.DebugContext(ctx, "cannot query a host's source addresses", "host", h.Name, "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(delay):
		}
	}
}

func (g *Guard) query(ctx context.Context, peer string, own []netip.Addr) (sources []netip.Addr, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	values := url.Values{}
	for _, a := range own {
		values.Add("to", a.String())
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+peer+pathSources+"?"+values.Encode(), nil)
	if err != nil {
		return nil, err
	}
	response, err := g.Peers.Do(r)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode != http.StatusOK {
		return nil, errors.New(response.Status)
	}
	err = json.NewDecoder(io.LimitReader(response.Body, maxResponse)).Decode(&sources)
	return sources, err
}
