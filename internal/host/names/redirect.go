package names

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
)

// A name resolves to an address other than its load balancer's if a container was adopted or
// started by an earlier version, and a load balancer that is replaced may get another address.
// Docker can neither move an address nor reserve one, so each client that may have resolved
// such an address gets a rule that redirects it. The rule disappears with the client.

// holder is a container that has a service's names.
type holder struct {
	service   string
	addresses []netip.Addr
	ports     []int
}

// lease is an address that a service's names have resolved to.
type lease struct {
	Service string     `json:"service"`
	Address netip.Addr `json:"address"`
	Ports   []int      `json:"ports"`
	// Clients lists the keys of the running containers that may have resolved the address.
	Clients []string `json:"clients"`
}

// ledger is the content of Options.File.
type ledger struct {
	Leases []lease `json:"leases,omitempty"`
	// Applied maps the key of a container to its redirects.
	Applied map[string][]vip.Redirect `json:"applied,omitempty"`
}

// key identifies one run of a container, and thus its network namespace.
func (l Local) key() string { return fmt.Sprintf("%s/%d", l.Container, l.PID) }

type redirects struct {
	// turn is a mutex whose waiters can be canceled. It guards loaded, saved, retries and
	// Leases.
	turn   chan struct{}
	loaded bool
	saved  []byte
	// retries is keyed like Applied.
	retries map[string]retry
	// mu also guards changes of Applied.
	mu sync.Mutex
	ledger
}

// leadTo reports whether a client is redirected to one of the given addresses.
func (r *redirects) leadTo(addresses []netip.Prefix) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, all := range r.Applied {
		for _, d := range all {
			if slices.ContainsFunc(addresses, func(p netip.Prefix) bool { return p.Addr() == d.To }) {
				return true
			}
		}
	}
	return false
}

// redirect records which addresses clients may have resolved, and updates their redirects.
func (n *Names) redirect(ctx context.Context) error {
	r := &n.redirects
	unlock, err := lock(ctx, r.turn)
	if err != nil {
		return err
	}
	defer unlock()
	ctx, cancel := context.WithTimeout(ctx, engineTimeout)
	defer cancel()
	v, ok := n.look()
	if !ok {
		return nil
	}
	if err := r.load(n.File); err != nil {
		return err
	}
	all := n.snapshots("")
	if len(all) == 0 && len(r.Leases) == 0 && len(r.Applied) == 0 {
		return nil
	}
	current := map[string][]netip.Prefix{}
	for _, s := range all {
		if len(s.addresses) == 0 {
			// The daemon has just started, and the current redirects may still be right.
			return nil
		}
		if s.wanted {
			current[s.Service] = s.addresses
		}
	}
	var lost []lease
	r.Leases, lost = renew(r.Leases, v, n.holders(ctx, v, all), current)
	for _, l := range lost {
		n.Log.WarnContext(ctx, "another service now uses a former address of a service name; restart clients that resolve the name only once", "service", l.Service, "address", l.Address)
	}
	return errors.Join(n.applyRedirects(ctx, v, redirectsOf(r.Leases, current)), r.save(n.File))
}

// holders returns the containers on this host that have the names of a service.
func (n *Names) holders(ctx context.Context, v view, balancers []snapshot) (all []holder) {
	ports := map[string][]int{}
	for _, l := range v.containers {
		own := n.portsOf(l, false)
		ports[l.Service] = append(ports[l.Service], own...)
		if !l.Balanced {
			all = append(all, holder{l.Service, l.Addresses, own})
		}
	}
	for _, s := range balancers {
		p, _ := n.Relays.Proxy(ctx, s.Service)
		if p.Named {
			all = append(all, holder{s.Service, p.Addresses, p.Ports})
		}
		if s.works() {
			both := slices.Sorted(slices.Values(slices.Concat(ports[s.Service], p.Ports)))
			all = append(all, holder{s.Service, addressesOf(s), slices.Compact(both)})
		}
	}
	return all
}

// renew returns the leases that still have running clients, extended by the current holders. A
// lease is lost if another service now listens on its address and one of its ports. current
// maps a service to the addresses of its load balancer.
func renew(before []lease, v view, holders []holder, current map[string][]netip.Prefix) (leases, lost []lease) {
	serviceOf := map[string]string{}
	for _, l := range v.containers {
		serviceOf[l.key()] = l.Service
	}
	for _, l := range before {
		l.Clients = slices.DeleteFunc(slices.Clone(l.Clients), func(key string) bool { return serviceOf[key] == "" })
		k := slices.IndexFunc(holders, func(h holder) bool {
			return h.service != l.Service && slices.Contains(h.addresses, l.Address) &&
				slices.ContainsFunc(h.ports, func(p int) bool { return slices.Contains(l.Ports, p) })
		})
		if had := len(l.Clients); k >= 0 {
			// The other service's own containers do not need its address.
			if l.Clients = slices.DeleteFunc(l.Clients, func(key string) bool { return serviceOf[key] != holders[k].service }); len(l.Clients) < had {
				lost = append(lost, l)
			}
		}
		if len(l.Clients) > 0 {
			leases = append(leases, l)
		}
	}
	for _, h := range holders {
		for _, network := range current[h.service] {
			if k := slices.IndexFunc(h.addresses, network.Contains); k >= 0 && len(h.ports) > 0 {
				leases = extend(leases, lease{h.service, h.addresses[k], h.ports[:min(len(h.ports), maxPorts)], v.clientsOn(network, h.service)})
			}
		}
	}
	return leases, lost
}

// clientsOn returns the keys of the containers on a network that may be clients of a service.
func (v view) clientsOn(network netip.Prefix, service string) (keys []string) {
	for _, l := range v.containers {
		s, _ := v.Service(l.Service)
		if l.Service != service && s.Database == nil && slices.ContainsFunc(l.Addresses, network.Contains) {
			keys = append(keys, l.key())
		}
	}
	return keys
}

// extend adds a lease, or merges it with the service's lease of the same address.
func extend(leases []lease, l lease) []lease {
	k := slices.IndexFunc(leases, func(o lease) bool { return o.Service == l.Service && o.Address == l.Address })
	if k < 0 {
		return append(leases, l)
	}
	l.Clients = slices.Compact(slices.Sorted(slices.Values(slices.Concat(leases[k].Clients, l.Clients))))
	leases[k] = l
	return leases
}

// redirectsOf returns the redirects that each client needs.
func redirectsOf(leases []lease, current map[string][]netip.Prefix) map[string][]vip.Redirect {
	by := map[string][]vip.Redirect{}
	for _, l := range leases {
		for _, network := range current[l.Service] {
			if !network.Contains(l.Address) || network.Addr() == l.Address {
				continue
			}
			for _, key := range l.Clients {
				by[key] = append(by[key], vip.Redirect{From: l.Address, To: network.Addr(), Ports: l.Ports})
			}
		}
	}
	return by
}

func (n *Names) applyRedirects(ctx context.Context, v view, wanted map[string][]vip.Redirect) error {
	r := &n.redirects
	both := maps.Clone(wanted)
	maps.Copy(both, r.Applied)
	maps.DeleteFunc(both, func(key string, _ []vip.Redirect) bool { return reflect.DeepEqual(wanted[key], r.Applied[key]) })
	maps.DeleteFunc(r.retries, func(key string, _ retry) bool { return both[key] == nil })
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(both)), func(key string) bool { return time.Now().Before(r.retries[key].at) })
	errs := make([]error, len(keys))
	var applied sync.WaitGroup
	// Each redirect runs a container.
	slots := make(chan struct{}, 4)
	for k, key := range keys {
		container, _, _ := strings.Cut(key, "/")
		restarted := slices.ContainsFunc(v.containers, func(l Local) bool { return l.Container == container && l.key() != key })
		applied.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if !restarted {
				errs[k] = n.Engine.Redirect(ctx, container, wanted[key])
			}
			if errs[k] == nil {
				r.setApplied(key, wanted[key])
			}
		})
	}
	applied.Wait()
	for k, key := range keys {
		if failures := r.retries[key].failures + 1; errs[k] != nil {
			r.retries[key] = retry{time.Now().Add(state.Backoff(failures)), failures}
		} else {
			delete(r.retries, key)
		}
	}
	return errors.Join(errs...)
}

// lag reports whether a client of a service waits for the retry of its redirects.
func (r *redirects) lag(ctx context.Context, service string) bool {
	unlock, err := lock(ctx, r.turn)
	if err != nil {
		return true
	}
	defer unlock()
	return slices.ContainsFunc(r.Leases, func(l lease) bool {
		return l.Service == service && slices.ContainsFunc(l.Clients, func(key string) bool { return r.retries[key].failures > 0 })
	})
}

func (r *redirects) setApplied(key string, all []vip.Redirect) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.Applied == nil {
		r.Applied = map[string][]vip.Redirect{}
	}
	if r.Applied[key] = all; len(all) == 0 {
		delete(r.Applied, key)
	}
}

// load reads the file once. An unreadable file is reported once and then replaced.
func (r *redirects) load(file string) (err error) {
	if r.loaded {
		return nil
	}
	r.loaded = true
	var stored ledger
	if r.saved, err = os.ReadFile(file); err == nil {
		err = json.Unmarshal(r.saved, &stored)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ledger = stored
	return nil
}

func (r *redirects) save(file string) error {
	text, err := json.Marshal(r.ledger)
	if err != nil || bytes.Equal(text, r.saved) {
		return err
	}
	if err := durable.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	r.saved = text
	return nil
}
