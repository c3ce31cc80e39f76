package customers

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/decide/domains"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

const (
	// maxChecks and maxOrders limit the concurrent calls. Half of the checks are reserved for
	// names that are not known to fail, because a failure may take the entire timeout.
	maxChecks = 32
	maxOrders = 8
	// checkValid is how long a passed check allows an order, and idleCheck is the interval
	// between the checks of a name that waits for the order limit.
	checkValid = 30 * time.Second
	idleCheck  = 10 * time.Minute
	// busyScan is the interval between scans while names are due. A long queue lasts for hours, and its scans are slow.
	busyScan  = time.Second
	longQueue = 500
)

// attempt is what this leader knows about a name that is due.
type attempt struct {
	checked time.Time
	astray  string
	busy    bool
}

// dispatcher runs the checks and the orders. It scans the domains at intervals, and not at each change of the state.
type dispatcher struct {
	Keeper
	calls sync.WaitGroup
	// done receives a function that records the result of a call.
	done           chan func()
	checks, orders int
	attempts       map[string]*attempt

	// The other fields are set by scan.
	cluster state.Cluster
	site    lbconfig.Ingress
	limits  domains.Limits
	queue   []state.Domain
}

func newDispatcher(k Keeper) *dispatcher {
	return &dispatcher{Keeper: k, done: make(chan func()), attempts: map[string]*attempt{}}
}

func (p *dispatcher) run(ctx context.Context, listed <-chan struct{}) {
	defer p.calls.Wait()
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case record := <-p.done:
			record()
		case <-listed:
			again.Reset(p.scan(ctx))
		case <-again.C:
			again.Reset(p.scan(ctx))
		}
		p.dispatch(ctx)
	}
}

// scan finds the names that are due and commits the results of their checks. It returns the pause before the next scan.
func (p *dispatcher) scan(ctx context.Context) time.Duration {
	p.cluster, _ = p.Cluster.Current()
	p.queue = nil
	if site, exists := domains.Site(p.cluster); exists && p.cluster.Spec.TLS != nil {
		p.site, p.limits = *site.Ingress, domains.LimitsOf(p.cluster, p.Cluster.Now())
		p.queue = p.limits.Due(p.cluster)
	}
	due := map[string]bool{}
	changed := map[string]string{}
	for _, d := range p.queue {
		due[d.Name] = true
		if a := p.attempts[d.Name]; a == nil {
			p.attempts[d.Name] = &attempt{astray: d.Astray}
		} else if !a.checked.IsZero() && a.astray != d.Astray {
			changed[d.Name] = a.astray
		}
	}
	maps.DeleteFunc(p.attempts, func(name string, a *attempt) bool { return !due[name] && !a.busy })
	if len(changed) > 0 {
		p.commit(ctx, state.CheckDomains{Astray: changed})
	}
	if len(p.queue) == 0 || len(p.queue) > longQueue {
		return listEvery
	}
	return busyScan
}

// dispatch starts the calls for which there are workers.
func (p *dispatcher) dispatch(ctx context.Context) {
	now := p.Cluster.Now()
	// ready counts the names that could be ordered next. Checking many more would only let their checks expire.
	ready := 0
	for _, d := range p.queue {
		a := p.attempts[d.Name]
		age := time.Since(a.checked)
		switch {
		case a.busy:
		case a.astray != "" && !p.site.Domains.SkipCheck:
			if age >= domains.CheckEvery(d, now, len(p.queue)) && p.checks < maxChecks/2 {
				p.check(ctx, d.Name, a)
			}
		case a.checked.IsZero() || age >= idleCheck:
			p.check(ctx, d.Name, a)
		case ready >= 2*maxOrders || p.limits.Left == 0 || p.limits.Wait(d) != "":
		case age >= checkValid || a.astray != "":
			ready++
			p.check(ctx, d.Name, a)
		default:
			ready++
			p.order(ctx, d, a)
		}
	}
}

// start runs a call, and then the function that it returns on the dispatcher's goroutine.
func (p *dispatcher) start(ctx context.Context, a *attempt, count *int, call func() (record func())) {
	a.busy = true
	*count++
	p.calls.Go(func() {
		record := call()
		select {
		case <-ctx.Done():
		case p.done <- func() { a.busy = false; *count--; record() }:
		}
	})
}

func (p *dispatcher) check(ctx context.Context, name string, a *attempt) {
	if p.checks >= maxChecks {
		return
	}
	cluster := p.cluster.ID
	site := p.site
	p.start(ctx, a, &p.checks, func() func() {
		astray := ""
		if !site.Domains.SkipCheck {
			astray = p.Network.Check(ctx, cluster, site, name)
		}
		return func() {
			a.checked = time.Now()
			a.astray = astray
		}
	})
}

func (p *dispatcher) order(ctx context.Context, d state.Domain, a *attempt) {
	if p.orders >= maxOrders {
		return
	}
	t := *p.cluster.Spec.TLS
	p.limits.Take(d)
	p.start(ctx, a, &p.orders, func() func() {
		recorded := p.CA.Order(ctx, t, d)
		return func() {
			// The next scan shows whether the name is still due, and the next order needs a new check.
			delete(p.attempts, d.Name)
			if p.queue = slices.DeleteFunc(p.queue, func(o state.Domain) bool { return o.Name == d.Name }); !recorded {
				p.queue = nil
			}
		}
	})
}
