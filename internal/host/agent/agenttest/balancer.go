package agenttest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/lbconfig"
)

var _ agent.LoadBalancer = (*Balancer)(nil)

// Overlap is the measured time for which old nginx workers may still accept
// connections after a reload.
const Overlap = 100 * time.Millisecond

// BalancerOptions configures a Balancer. With the zero value, it never fails.
type BalancerOptions struct {
	// Dice draws the delays. If it is nil, seed 0 is used. Name is a prefix for
	// the names of the draws.
	Dice *Dice
	Name string
	// Fail is called before each configuration. If it returns an error, nothing
	// changes.
	Fail func() error
	// Reject is called for each site. If it returns a reason, the site is left
	// unchanged.
	Reject func(lbconfig.Site) string
	// Changed is called when the set of routed addresses changes, on the
	// goroutine that caused the change and with no lock held. It may be nil.
	Changed func()
}

// Balancer is an in-memory nginx that outlives agents.
type Balancer struct {
	o BalancerOptions
	// applying serializes configurations.
	applying chan struct{}

	mu      sync.Mutex
	served  lbconfig.Config
	applied []lbconfig.Config
	old     []workers
}

// workers are the workers of an older configuration, which accept connections
// until the given time.
type workers struct {
	addresses []string
	until     time.Time
}

// NewBalancer returns a balancer that serves nothing yet.
func NewBalancer(o BalancerOptions) *Balancer {
	if o.Dice == nil {
		o.Dice = NewDice(0)
	}
	if o.Fail == nil {
		o.Fail = func() error { return nil }
	}
	if o.Reject == nil {
		o.Reject = func(lbconfig.Site) string { return "" }
	}
	if o.Changed == nil {
		o.Changed = func() {}
	}
	return &Balancer{o: o, applying: make(chan struct{}, 1)}
}

// Apply implements agent.LoadBalancer. It simulates the test, the reload and
// the wait for the new generation. If the context is canceled midway, the
// caller cannot tell whether the reload happened.
func (b *Balancer) Apply(ctx context.Context, cfg lbconfig.Config) (lbconfig.Outcome, error) {
	select {
	case b.applying <- struct{}{}:
		defer func() { <-b.applying }()
	case <-ctx.Done():
		return lbconfig.Outcome{}, ctx.Err()
	}
	start := time.Now()
	if err := ctxtime.Sleep(ctx, b.o.Dice.Between(b.o.Name+"/test", 6*time.Millisecond, 20*time.Millisecond)); err != nil {
		return lbconfig.Outcome{}, err
	}
	if err := b.o.Fail(); err != nil {
		return lbconfig.Outcome{}, fmt.Errorf("reload nginx: %w", err)
	}
	out := b.put(cfg)
	if !out.Changed {
		return out, nil
	}
	out.Reloaded = true
	b.o.Changed()
	if err := ctxtime.Sleep(ctx, b.o.Dice.Between(b.o.Name+"/reload", 5*time.Millisecond, 130*time.Millisecond)); err != nil {
		return lbconfig.Outcome{}, err
	}
	out.Answered = time.Since(start)
	return out, nil
}

// put applies the accepted parts of a configuration.
func (b *Balancer) put(cfg lbconfig.Config) lbconfig.Outcome {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.applied = append(b.applied, cfg)
	next, out := cfg, lbconfig.Outcome{}
	next.Sites = nil
	for _, s := range cfg.Sites {
		if why := b.o.Reject(s); why != "" {
			if out.Rejected == nil {
				out.Rejected = map[string]string{}
			}
			out.Rejected[s.Service] = why
			last, had := site(b.served, s.Service)
			if !had {
				continue
			}
			s = last
		}
		next.Sites = append(next.Sites, s)
	}
	if slices.EqualFunc(next.Sites, b.served.Sites, sameServers) {
		out.Generation = b.served.Generation
		b.served.Sites, b.served.Unfit = next.Sites, next.Unfit
		return out
	}
	now := time.Now()
	b.old = slices.DeleteFunc(b.old, func(w workers) bool { return !now.Before(w.until) })
	b.old = append(b.old, workers{addresses(b.served), now.Add(Overlap)})
	b.served = next
	out.Generation, out.Changed = next.Generation, true
	return out
}

func sameServers(a, b lbconfig.Site) bool {
	return a.Service == b.Service && slices.Equal(a.Servers, b.Servers) && slices.Equal(a.Leaving, b.Leaving) && slices.Equal(a.Reserve, b.Reserve)
}

func site(c lbconfig.Config, service string) (lbconfig.Site, bool) {
	for _, s := range c.Sites {
		if s.Service == service {
			return s, true
		}
	}
	return lbconfig.Site{}, false
}

func addresses(c lbconfig.Config) []string {
	var all []string
	for _, s := range c.Sites {
		for _, server := range slices.Concat(s.Servers, s.Reserve) {
			all = append(all, server.Address)
		}
	}
	return all
}

// Served returns the addresses that the active configuration routes to, by
// service.
func (b *Balancer) Served() map[string][]string {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[string][]string{}
	for _, s := range b.served.Sites {
		all[s.Service] = addresses(lbconfig.Config{Sites: []lbconfig.Site{s}})
	}
	return all
}

// Config returns the active configuration.
func (b *Balancer) Config() lbconfig.Config {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.served
}

// Applied returns all configurations that were applied without an error, oldest
// first.
func (b *Balancer) Applied() []lbconfig.Config {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.applied)
}

// Accepting returns the addresses that may get a new request now: those in the
// active configuration, and those of old workers that are still accepting.
func (b *Balancer) Accepting() map[string]bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	all := map[string]bool{}
	for _, a := range addresses(b.served) {
		all[a] = true
	}
	for _, w := range b.old {
		if time.Now().Before(w.until) {
			for _, a := range w.addresses {
				all[a] = true
			}
		}
	}
	return maps.Clone(all)
}
