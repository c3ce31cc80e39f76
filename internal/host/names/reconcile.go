package names

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/vip"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// describe returns the load balancer for a service on the given networks.
func (n *Names) describe(c state.Cluster, service string, networks []state.Attachment) Balancer {
	b := Balancer{Service: service}
	h := sha256.New()
	fmt.Fprintf(h, "%d %q %q", vip.Version, c.ID, service)
	if s, _ := c.Service(service); s.IsInternal() {
		b.Nginx = netip.AddrPortFrom(lbconfig.CallAddress(service), n.NginxPort)
		fmt.Fprintf(h, " %s", b.Nginx)
	}
	for _, a := range networks {
		if len(a.Aliases) > 0 {
			b.Networks = append(b.Networks, state.Attachment{Network: a.Network, Aliases: a.Aliases})
			fmt.Fprintf(h, " %q %q", a.Network, a.Aliases)
		}
	}
	b.Definition = hex.EncodeToString(h.Sum(nil)[:6])
	return b
}

// catalog holds what follows from the active revisions, because every state change needs it.
type catalog struct {
	generation uint64
	// balancers is sorted by project and service, and omits the services that have no names.
	balancers []Balancer
	balanced  map[string]bool
	// neighbors maps a service to the set of other services on its networks.
	neighbors map[string]map[string]bool
}

func (n *Names) catalogOf(c state.Cluster) *catalog {
	k := &catalog{generation: c.Generation(), balanced: map[string]bool{}, neighbors: map[string]map[string]bool{}}
	on := map[string][]string{}
	for name, s := range c.Services() {
		b := n.describe(c, name, s.Container.Networks)
		for _, a := range b.Networks {
			on[a.Network] = append(on[a.Network], name)
		}
		if len(b.Networks) > 0 {
			k.balancers, k.balanced[name] = append(k.balancers, b), plan.Balanced(c.For(name).Spec, name)
		}
	}
	for _, b := range k.balancers {
		k.neighbors[b.Service] = map[string]bool{}
		for _, a := range b.Networks {
			for _, other := range on[a.Network] {
				k.neighbors[b.Service][other] = other != b.Service
			}
		}
	}
	return k
}

// wanted returns the load balancers that this host needs. exists is the set of services that have one.
func (v view) wanted(k *catalog, exists map[string]bool) (all []Balancer) {
	here := slices.DeleteFunc(v.OnHost(v.host), func(i state.Instance) bool { return i.Phase == state.Done })
	for _, b := range k.balancers {
		name := b.Service
		if v.reliesOnBalancer(name) || (k.balanced[name] && !v.foreign(name) && v.shouldBalance(name, here, k.neighbors[name], exists[name])) {
			all = append(all, b)
		}
	}
	return all
}

// reliesOnBalancer reports whether a service has a container that lacks the service's names.
func (v view) reliesOnBalancer(service string) bool {
	return slices.ContainsFunc(v.containers, func(l Local) bool { return l.Service == service && l.Balanced })
}

// foreign reports whether docker compose runs a service, whose containers then have the names.
func (v view) foreign(service string) bool {
	t, _ := v.Adoptions.Get(service)
	return t.State == state.AdoptionWaiting || t.State == state.AdoptionReturned
}

// shouldBalance reports whether a balanced service needs a load balancer for the instances on this host.
func (v view) shouldBalance(service string, here []state.Instance, neighbors map[string]bool, exists bool) bool {
	var own, ownChanges, clients, clientComes bool
	for k := range here {
		i := &here[k]
		comes := i.Phase == state.Assigned && !i.IsAdopted()
		if i.Service == service {
			own = true
			ownChanges = ownChanges || comes || i.Phase == state.Draining || i.Phase == state.Failed
		} else if neighbors[i.Service] {
			clients = true
			clientComes = clientComes || comes
		}
	}
	if exists {
		return own || clients || v.returns(service)
	}
	// Whatever has the names is left alone until an instance comes or goes, so that an upgrade
	// or an adoption changes nothing.
	scale, _ := v.Scales.Get(service)
	s, _ := v.Service(service)
	needsAddress := clientComes || (clients && s.IsInternal())
	return !scale.Stopped() && (ownChanges || (!own && needsAddress))
}

// returns reports whether a service without instances may start on this host again. Clients on
// an external network are unknown, and keep the address meanwhile.
func (v view) returns(service string) bool {
	for range v.Of(service) {
		return false
	}
	scale, _ := v.Scales.Get(service)
	host, _ := v.Hosts.Get(v.host)
	return scale.Wanted() > 0 && !host.Draining
}

// retry is the backoff of a load balancer that did not start, or of a redirect that failed.
type retry struct {
	at       time.Time
	failures int
}

const (
	// responseTimeout is how long a running load balancer may fail to respond before it is replaced.
	responseTimeout = 30 * time.Second
	// engineTimeout is the timeout for a step that involves Docker.
	engineTimeout = 3 * time.Minute
)

// reconcile starts the needed load balancers and removes the others.
func (n *Names) reconcile(ctx context.Context) error {
	unlock, err := lock(ctx, n.reconciling)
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
	known := n.snapshots("")
	var stopped []Balancer
	if !n.listed || slices.ContainsFunc(known, func(s snapshot) bool { return !s.failing.IsZero() }) {
		if stopped, err = n.list(ctx); err != nil {
			return err
		}
	}
	if n.catalog == nil || n.catalog.generation != v.Generation() {
		n.catalog = n.catalogOf(v.Cluster)
	}
	// A load balancer that has just died counts, because its clients still use its address.
	exists := map[string]bool{}
	for _, s := range slices.Concat(known, n.snapshots("")) {
		exists[s.Service] = true
	}
	for _, b := range stopped {
		exists[b.Service] = true
	}
	wanted := v.wanted(n.catalog, exists)
	missing := n.mark(wanted)
	var errs []error
	// The host may have lost its leader while Docker listed the containers.
	if v.current && n.Cluster.Connected() {
		for _, s := range n.snapshots("") {
			errs = append(errs, n.retire(ctx, v, s))
		}
	}
	return errors.Join(append(errs, n.startAll(ctx, v, missing), n.connectAll(ctx, wanted), n.removeStopped(ctx, stopped))...)
}

// removeStopped removes the stopped load balancers that have not started again.
func (n *Names) removeStopped(ctx context.Context, stopped []Balancer) (err error) {
	for _, b := range stopped {
		if !n.exists(b) {
			err = errors.Join(err, n.Engine.Remove(ctx, b))
		}
	}
	n.listed = n.listed && err == nil
	return err
}

// list finds the load balancers in Docker, removes those that hang, and returns the stopped ones.
func (n *Names) list(ctx context.Context) (stopped []Balancer, err error) {
	there, err := n.Engine.List(ctx)
	if err != nil {
		return nil, err
	}
	n.mu.Lock()
	found := map[string]*balancer{}
	var broken []Balancer
	for _, k := range there {
		b := cmp.Or(n.balancers[k.Definition], &balancer{Balancer: k.Balancer, wanted: true})
		switch {
		case !k.Running:
			stopped = append(stopped, k.Balancer)
		case !b.failing.IsZero() && time.Since(b.failing) > responseTimeout:
			broken = append(broken, k.Balancer)
		default:
			found[k.Definition] = b
		}
	}
	n.balancers = found
	n.mu.Unlock()
	var errs []error
	for _, b := range broken {
		n.Log.WarnContext(ctx, "removing a load balancer that has stopped working", "service", b.Service)
		errs = append(errs, n.Engine.Remove(ctx, b))
	}
	err = errors.Join(errs...)
	n.listed = err == nil
	return stopped, err
}

// mark records which load balancers are wanted, and returns the missing ones.
func (n *Names) mark(wanted []Balancer) (missing []Balancer) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, b := range n.balancers {
		b.wanted = false
	}
	for _, w := range wanted {
		if b := n.balancers[w.Definition]; b != nil {
			b.wanted = true
		} else if !time.Now().Before(n.retries[w.Definition].at) {
			missing = append(missing, w)
		}
	}
	return missing
}

func (n *Names) startAll(ctx context.Context, v view, missing []Balancer) error {
	missing, unprepared := n.prepare(ctx, v, missing)
	errs := make([]error, len(missing))
	var started sync.WaitGroup
	for k, b := range missing {
		started.Go(func() { errs[k] = n.start(ctx, b) })
	}
	started.Wait()
	for k, b := range missing {
		if n.note(b.Service, errs[k]); errs[k] == nil {
			delete(n.retries, b.Definition)
			continue
		}
		failures := n.retries[b.Definition].failures + 1
		wait := state.Backoff(failures)
		if !v.reliesOnBalancer(b.Service) {
			// The instances have the names, and every attempt adds an address that does not work.
			wait *= 60
		}
		n.retries[b.Definition] = retry{time.Now().Add(wait), failures}
		errs[k] = fmt.Errorf("%s: %w", b.Service, errs[k])
	}
	return errors.Join(append(errs, unprepared)...)
}

// prepare creates the networks of the load balancers' projects, and returns the load balancers
// whose networks exist.
func (n *Names) prepare(ctx context.Context, v view, all []Balancer) (prepared []Balancer, err error) {
	results := map[string]error{}
	for _, b := range all {
		project := v.ProjectOf(b.Service)
		if _, tried := results[project]; !tried {
			spec := v.ResourcesOn(v.host, v.In(project).Spec)
			spec.Volumes = nil
			results[project] = n.Prepare(ctx, spec)
			err = errors.Join(err, results[project])
		}
		if results[project] == nil {
			prepared = append(prepared, b)
		}
	}
	return prepared, err
}

// start starts a load balancer and waits until its targets are set. One that does not work is
// removed, because it has the service's names.
func (n *Names) start(ctx context.Context, d Balancer) error {
	n.Log.InfoContext(ctx, "starting a load balancer", "service", d.Service)
	if err := n.Engine.Start(ctx, d); err != nil {
		return err
	}
	b := &balancer{Balancer: d, wanted: true}
	for end := time.Now().Add(responseTimeout); ; {
		err := n.route(ctx, b)
		if err == nil {
			break
		}
		if errors.Is(err, vip.ErrRules) || time.Now().After(end) || ctxtime.Sleep(ctx, 10*time.Millisecond) != nil {
			late, cancel := context.WithTimeout(context.WithoutCancel(ctx), responseTimeout)
			err = errors.Join(err, n.Engine.Remove(late, d))
			cancel()
			return err
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.balancers[d.Definition] = b
	return nil
}

// retire removes a load balancer that is no longer wanted, once nothing depends on it.
func (n *Names) retire(ctx context.Context, v view, s snapshot) error {
	if s.wanted {
		delete(n.unused, s.Definition)
		return nil
	}
	replaced := slices.ContainsFunc(n.snapshots(s.Service), func(o snapshot) bool { return o.wanted && o.works() })
	service, _ := v.Service(s.Service)
	// A container of an earlier definition may be on a network that the replacement is not on.
	needed := slices.ContainsFunc(v.containers, func(l Local) bool {
		i, _ := v.Instances.Get(l.Instance)
		return l.Service == s.Service && l.Balanced && (!replaced || i.Revision != service.Hash)
	})
	if needed {
		delete(n.unused, s.Definition)
		return nil
	}
	since := cmp.Or(n.unused[s.Definition], time.Now())
	n.unused[s.Definition] = since
	if time.Since(since) < cmp.Or(service.Drain, state.DefaultDrain) && (n.redirects.leadTo(s.addresses) || n.carries(v, s)) {
		return nil
	}
	n.Log.InfoContext(ctx, "removing an unused load balancer", "service", s.Service)
	if err := n.Engine.Remove(ctx, s.Balancer); err != nil {
		return fmt.Errorf("%s: %w", s.Service, err)
	}
	delete(n.unused, s.Definition)
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.balancers, s.Definition)
	return nil
}

// carries reports whether an instance has a connection through a load balancer.
func (n *Names) carries(v view, s snapshot) bool {
	return slices.ContainsFunc(v.containers, func(l Local) bool {
		if l.Service != s.Service {
			return false
		}
		// An error means that the container has just exited.
		open, err := n.Inbound(l.PID, addressesOf(s))
		return err == nil && open > 0
	})
}

// Await starts the load balancers that this host needs, so that a container that starts next
// finds every name. It reports whether a load balancer has the names that a service has on the
// given networks. If not, the service's container must take the names itself.
func (n *Names) Await(ctx context.Context, service string, networks []state.Attachment) (bool, error) {
	if c, _ := n.Cluster.Current(); needsNoBalancer(c, service) {
		return false, nil
	}
	err := n.reconcile(ctx)
	if slices.ContainsFunc(n.snapshots(service), func(s snapshot) bool { return s.confirmed.IsZero() }) {
		// The daemon has just started, and has not contacted the load balancer yet.
		err = errors.Join(err, n.routeService(ctx, service))
	}
	c, _ := n.Cluster.Current()
	definition := n.describe(c, service, networks).Definition
	has := slices.ContainsFunc(n.snapshots(service), func(s snapshot) bool { return s.Definition == definition && s.wanted && s.works() })
	return has && plan.Balanced(c.For(service).Spec, service), err
}

// needsNoBalancer reports whether a service is a side project's database that calls no other service.
// A sleeping project wakes sooner if its database and its load balancers start concurrently.
func needsNoBalancer(c state.Cluster, service string) bool {
	s, _ := c.Service(service)
	return s.Project != "" && s.Database != nil && len(s.DependsOn) == 0 && !plan.Balanced(c.In(s.Project).Spec, service)
}
