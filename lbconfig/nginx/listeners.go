package nginx

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// publicListener matches the public listeners in the common file.
var publicListener = regexp.MustCompile(`(?m)^\s*listen (\S+) (ssl )?.*\bdefault_server\b`)

// listenersIn returns the plain and TLS listen addresses of a generation.
func listenersIn(t tree) (plain, tls []string) {
	for _, m := range publicListener.FindAllSubmatch(t.files[lbconfig.CommonFile], -1) {
		if len(m[2]) > 0 {
			tls = append(tls, string(m[1]))
		} else {
			plain = append(plain, string(m[1]))
		}
	}
	return plain, tls
}

// port is a port number in one address family.
type port struct {
	ipv6   bool
	number uint16
}

// wildcardPorts maps each port to whether it is bound to the wildcard address.
func wildcardPorts(listen []string) map[port]bool {
	all := map[port]bool{}
	for _, l := range listen {
		if n, err := strconv.ParseUint(l, 10, 16); err == nil {
			all[port{number: uint16(n)}] = true
			continue
		}
		if ap, err := netip.ParseAddrPort(l); err == nil {
			p := port{ap.Addr().Is6(), ap.Port()}
			all[p] = all[p] || ap.Addr().IsUnspecified()
		}
	}
	return all
}

// collide reports whether a reload cannot switch from one set of listeners to
// the other. nginx binds the new listeners before closing the old ones, and the
// kernel does not allow a port to be bound to both the wildcard and a specific
// address.
func collide(from, to []string) bool {
	now := wildcardPorts(from)
	for p, all := range wildcardPorts(to) {
		if before, used := now[p]; used && before != all {
			return true
		}
	}
	return false
}

// relisten applies a Config. If a reload cannot switch to its listeners
// directly, it first closes the old ones for a few tenths of a second. If the
// new listeners then fail, it restores the old ones.
func (a *Applier) relisten(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	live, err := a.store.current()
	if err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("configuring nginx: %w", err)
	}
	plain, tls := listenersIn(live)
	wanted := inAllFamilies(append(slices.Clone(cfg.Listen), cfg.ListenTLS...), cfg.IPv6)
	_, stopped := a.generation(ctx)
	given := slices.Equal(wanted, a.unreachable) && a.relistening.waiting()
	if stopped != nil || given || !collide(append(slices.Clone(plain), tls...), wanted) {
		return a.applyForVersion(ctx, cfg)
	}
	a.log.Info("nginx briefly closes its public addresses to listen on other addresses with the same port", "from", plain, "to", cfg.Listen)
	between := cfg
	between.Listen, between.ListenTLS, err = unused()
	if err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("configuring nginx: %w", err)
	}
	if outcome, err := a.apply(ctx, between); err != nil {
		return outcome, err
	}
	outcome, err := a.applyForVersion(ctx, cfg)
	if err == nil || ctx.Err() != nil {
		return outcome, err
	}
	a.unreachable = wanted
	a.relistening.fail(relistenRetryDelay)
	back := cfg
	back.Listen = plain
	back.ListenTLS = tls
	back.IPv6 = false
	outcome, failed := a.applyForVersion(ctx, back)
	return outcome, errors.Join(err, failed)
}

// relistenRetryDelay is the longest delay before retrying listeners that another program may
// hold. It is long because each attempt briefly closes the working listeners.
const relistenRetryDelay = 10 * time.Minute

// inAllFamilies adds the IPv6 listeners implied by bare ports; see
// lbconfig.Config.
func inAllFamilies(listen []string, ipv6 bool) []string {
	for _, l := range listen {
		if _, err := strconv.ParseUint(l, 10, 16); err == nil && ipv6 {
			listen = append(listen, "[::]:"+l)
		}
	}
	return listen
}

// unused returns free loopback addresses.
func unused() (plain, tls []string, err error) {
	for _, to := range []*[]string{&plain, &tls} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, nil, fmt.Errorf("looking for a free port: %w", err)
		}
		defer l.Close()
		*to = []string{l.Addr().String()}
	}
	return plain, tls, nil
}
