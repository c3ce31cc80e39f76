package balance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/nginx"
)

// Purge removes cached responses from this host's nginx and returns the number
// removed.
func (b *Nginx) Purge(ctx context.Context, o exchange.PurgeOrder) (int, error) {
	c, _ := b.Cluster.Current()
	s, _ := c.Service(o.Service)
	if s.Ingress == nil {
		return 0, fmt.Errorf("%s has no x-ingress here", o.Service)
	}
	matches := lbconfig.Purge{Hosts: s.Ingress.Hosts, Path: o.Path, Domains: domainsOf(c, s)}.Matches
	if name := c.Spec.Nginx.Container; name != "" {
		return nginx.PurgeInside(ctx, b.Container(name), b.Conf, matches)
	}
	return nginx.Purge(ctx, b.Conf, matches)
}

// domainsOf returns the customers' domains that a service may have cached responses for. That
// includes the names that have left the list, because they may return.
func domainsOf(c state.Cluster, s state.Service) map[string]bool {
	if s.Project != "" || s.Ingress.Domains == nil {
		return nil
	}
	names := map[string]bool{}
	router := traffic.NewRouter(c)
	for name := range c.Domains.All() {
		owner := router.Service(name, "/")
		names[name] = owner == "" || owner == s.Name
	}
	return names
}

// Peers calls other hosts by address.
type Peers interface {
	Purge(ctx context.Context, address string, o exchange.PurgeOrder) (int, error)
}

// Caches manages the nginx caches of all hosts.
type Caches struct {
	Host string
	Here *Nginx
	// Peers is nil in a single-host cluster.
	Peers Peers
}

// purgeTimeout is the timeout for purging one host. A full cache has about
// 100,000 files.
const purgeTimeout = time.Minute

// PurgeCache removes a service's cached responses from every host's nginx. See
// lbconfig.Purge for the meaning of path.
func (a Caches) PurgeCache(ctx context.Context, service, path string) ([]exchange.Purged, error) {
	c, _ := a.Here.Cluster.Current()
	s, _ := c.Service(service)
	if s.Ingress == nil || len(s.Ingress.Static) == 0 {
		return nil, &exchange.Error{
			Status: http.StatusConflict, Message: fmt.Sprintf("%s has no cached paths", service),
			Hint: "set x-ingress.static to cache responses",
		}
	}
	order := exchange.PurgeOrder{Service: service, Path: path}
	ctx, cancel := context.WithTimeout(ctx, purgeTimeout)
	defer cancel()
	var mu sync.Mutex
	var wg sync.WaitGroup
	var all []exchange.Purged
	for h := range c.Hosts.Values() {
		wg.Go(func() {
			n, err := a.on(ctx, h, order)
			result := exchange.Purged{Host: h.Name, Answers: n}
			if err != nil {
				result.Error = err.Error()
			}
			mu.Lock()
			defer mu.Unlock()
			all = append(all, result)
		})
	}
	wg.Wait()
	slices.SortFunc(all, func(a, b exchange.Purged) int { return cmp.Compare(a.Host, b.Host) })
	return all, nil
}

func (a Caches) on(ctx context.Context, h state.Host, o exchange.PurgeOrder) (int, error) {
	switch {
	case h.Name == a.Host:
		return a.Here.Purge(ctx, o)
	case h.IsLost():
		return 0, errors.New("the host is lost")
	case a.Peers == nil || h.Peer == "":
		return 0, errors.New("the host cannot be reached")
	}
	return a.Peers.Purge(ctx, h.Peer, o)
}
